// Command gossip-node is a small gossipsub node that speaks only QUIC.
//
// It dials its neighbours, drops peers that fail a ping, and logs each message that it receives.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p"
	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/ping"
	quic "github.com/libp2p/go-libp2p/p2p/transport/quic"
)

const (
	pingInterval = time.Second
	peerTimeout  = 3 * time.Second
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// keyOf derives a test identity from an IP address, so that nodes need no key exchange.
func keyOf(address string) crypto.PrivKey {
	seed := sha256.Sum256([]byte(address))
	key, _, err := crypto.GenerateEd25519Key(bytes.NewReader(seed[:]))
	return must(key, err)
}

func multiaddr(address string) string {
	return fmt.Sprintf("/ip4/%s/udp/4001/quic-v1", address)
}

// maintain keeps a connection to a neighbour. Without redial, it gives up after the first loss.
func maintain(node host.Host, address string, redial bool) {
	id := must(peer.IDFromPrivateKey(keyOf(address)))
	info := must(peer.AddrInfoFromString(multiaddr(address) + "/p2p/" + id.String()))
	for wasConnected := false; ; time.Sleep(pingInterval) {
		ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
		if node.Network().Connectedness(id) == network.Connected {
			wasConnected = true
			result, ok := <-ping.Ping(network.WithNoDial(ctx, "ping"), node, id)
			if !ok || result.Error != nil {
				log.Printf("dropping %s: no ping response", address)
				node.Network().ClosePeer(id)
			}
		} else if redial || !wasConnected {
			node.Connect(network.WithForceDirectDial(ctx, "skip the dial backoff"), *info)
		}
		cancel()
	}
}

// mesh follows the gossipsub mesh, which the library exposes only through trace events.
type mesh struct{ peers sync.Map }

func (m *mesh) Trace(event *pb.TraceEvent) {
	if graft := event.GetGraft(); graft != nil {
		m.peers.Store(peer.ID(graft.PeerID), true)
	} else if prune := event.GetPrune(); prune != nil {
		m.peers.Delete(peer.ID(prune.PeerID))
	}
}

func (m *mesh) disconnected(swarm network.Network, connection network.Conn) {
	if swarm.Connectedness(connection.RemotePeer()) != network.Connected {
		m.peers.Delete(connection.RemotePeer())
	}
}

func (m *mesh) list() []any {
	peers := []any{}
	m.peers.Range(func(id, _ any) bool {
		peers = append(peers, id)
		return true
	})
	return peers
}

func main() {
	address := flag.String("address", "127.0.0.1", "IPv4 address of this node")
	neighbours := flag.String("neighbours", "", "comma-separated IPv4 addresses to connect to")
	redial := flag.Bool("redial", true, "reconnect to a lost neighbour")
	flag.Parse()
	log.SetFlags(log.Ltime | log.Lmicroseconds)

	ctx, grafted := context.Background(), &mesh{}
	node := must(libp2p.New(
		libp2p.Identity(keyOf(*address)),
		libp2p.Transport(quic.NewTransport),
		libp2p.ListenAddrStrings(multiaddr(*address)),
		libp2p.DisableRelay(),
	))
	node.Network().Notify(&network.NotifyBundle{DisconnectedF: grafted.disconnected})
	topic := must(must(pubsub.NewGossipSub(ctx, node, pubsub.WithEventTracer(grafted))).Join("messages"))
	subscription := must(topic.Subscribe(pubsub.WithBufferSize(4096)))
	for _, other := range strings.Split(*neighbours, ",") {
		if other != "" && other != *address {
			go maintain(node, other, *redial)
		}
	}
	go func() {
		for {
			log.Printf("received %q", must(subscription.Next(ctx)).Data)
		}
	}()

	http.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(map[string]any{"id": node.ID(), "peers": node.Network().Peers(), "mesh": grafted.list()})
	})
	http.HandleFunc("POST /publish/{message}", func(w http.ResponseWriter, r *http.Request) {
		if err := topic.Publish(r.Context(), []byte(r.PathValue("message"))); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, "{}")
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:8080", nil))
}
