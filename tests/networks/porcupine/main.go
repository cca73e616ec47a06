// Checks register histories with Porcupine, as the reference for the predicate 'linearizable'.
//
// Standard input has histories in the format of 'seatrial export RUN', each followed by an empty line.
// For each, the output has a line with Ok, Illegal or Unknown (timed out), and the seconds of the check.
package main

import (
	"bufio"
	"fmt"
	"log"
	"math"
	"os"
	"regexp"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"
)

const text = `("[^"]*"|nil)`

var event = regexp.MustCompile(
	`:time (-?\d+), :type :(\w+), :process (\d+), :f :(\w+), :value \[` + text + ` (?:\[` + text + ` )?` + text)

type call struct {
	kind, key, expected, value string
	indefinite                 bool
}

var model = porcupine.Model{
	Init: func() any { return "nil" },
	Step: func(state, input, _ any) (bool, any) {
		c := input.(call)
		switch {
		case c.kind == "read":
			return state == c.value, state
		case c.kind == "write" || state == c.expected:
			return true, c.value
		}
		return c.indefinite, state
	},
	Partition: func(history []porcupine.Operation) (parts [][]porcupine.Operation) {
		byKey := map[string][]porcupine.Operation{}
		for _, operation := range history {
			key := operation.Input.(call).key
			byKey[key] = append(byKey[key], operation)
		}
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
}

func main() {
	var history []porcupine.Operation
	invoked := map[string]int64{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "" {
			began := time.Now()
			result := porcupine.CheckOperationsTimeout(model, history, time.Minute)
			fmt.Println(result, time.Since(began).Seconds())
			history, invoked = nil, map[string]int64{}
			continue
		}
		fields := event.FindStringSubmatch(lines.Text())
		if fields == nil {
			log.Fatal("not an event: ", lines.Text())
		}
		at, _ := strconv.ParseInt(fields[1], 10, 64)
		kind, process := fields[2], fields[3]
		start, busy := invoked[process]
		if busy == (kind == "invoke") {
			log.Fatal("a process must alternate between invocations and completions: ", lines.Text())
		}
		switch kind {
		case "invoke":
			invoked[process] = at
			continue
		case "info": // the process stays busy for ever
			at = math.MaxInt64
		default:
			delete(invoked, process)
		}
		if kind != "fail" {
			input := call{fields[4], fields[5], fields[6], fields[7], kind == "info"}
			history = append(history, porcupine.Operation{Input: input, Call: start, Return: at})
		}
	}
}
