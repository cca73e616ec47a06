// A minimal chain that builds on Cosmos SDK 0.50 and 0.53. See ../install.sh.
package main

import (
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"time"

	"cosmossdk.io/core/appconfig"
	"cosmossdk.io/depinject"
	"cosmossdk.io/log"
	_ "cosmossdk.io/x/upgrade"
	upgradekeeper "cosmossdk.io/x/upgrade/keeper"
	upgradetypes "cosmossdk.io/x/upgrade/types"
	comet "github.com/cometbft/cometbft/config"
	dbm "github.com/cosmos/cosmos-db"
	"github.com/cosmos/cosmos-sdk/client"
	"github.com/cosmos/cosmos-sdk/client/keys"
	"github.com/cosmos/cosmos-sdk/codec"
	"github.com/cosmos/cosmos-sdk/runtime"
	"github.com/cosmos/cosmos-sdk/server"
	servercmd "github.com/cosmos/cosmos-sdk/server/cmd"
	servertypes "github.com/cosmos/cosmos-sdk/server/types"
	"github.com/cosmos/cosmos-sdk/types/module"
	_ "github.com/cosmos/cosmos-sdk/x/auth"
	_ "github.com/cosmos/cosmos-sdk/x/auth/tx/config"
	authtypes "github.com/cosmos/cosmos-sdk/x/auth/types"
	_ "github.com/cosmos/cosmos-sdk/x/bank"
	bankkeeper "github.com/cosmos/cosmos-sdk/x/bank/keeper"
	banktypes "github.com/cosmos/cosmos-sdk/x/bank/types"
	_ "github.com/cosmos/cosmos-sdk/x/consensus"
	_ "github.com/cosmos/cosmos-sdk/x/distribution"
	"github.com/cosmos/cosmos-sdk/x/genutil"
	genutilcli "github.com/cosmos/cosmos-sdk/x/genutil/client/cli"
	genutiltypes "github.com/cosmos/cosmos-sdk/x/genutil/types"
	"github.com/cosmos/cosmos-sdk/x/gov"
	_ "github.com/cosmos/cosmos-sdk/x/staking"
	"github.com/spf13/cobra"
)

// Set by the linker.
var (
	upgrade string // the name of the upgrade that this release can apply, if any
	defect  string // "clock" makes the migration non-deterministic
)

//go:embed app.config
var wiring []byte

func inject(supplied []any, outputs ...any) {
	basics := map[string]module.AppModuleBasic{
		"genutil": genutil.NewAppModuleBasic(genutiltypes.DefaultMessageValidator),
		"gov":     gov.NewAppModuleBasic(nil),
	}
	config := depinject.Configs(appconfig.LoadYAML(wiring), depinject.Supply(append(supplied, basics)...))
	must(depinject.Inject(config, outputs...))
}

func newApp(logger log.Logger, db dbm.DB, trace io.Writer, options servertypes.AppOptions) servertypes.Application {
	var (
		builder  *runtime.AppBuilder
		upgrades *upgradekeeper.Keeper
		bank     bankkeeper.Keeper
	)
	inject([]any{logger, options}, &builder, &upgrades, &bank)
	app := builder.Build(db, trace, server.DefaultBaseappOptions(options)...)
	if upgrade != "" {
		upgrades.SetUpgradeHandler(upgrade, func(ctx context.Context, _ upgradetypes.Plan, from module.VersionMap) (module.VersionMap, error) {
			token := banktypes.Metadata{Base: "stake", Description: "registered by " + upgrade}
			if defect == "clock" {
				token.Description += " at " + time.Now().String() // each node stores a different value
			}
			bank.SetDenomMetaData(ctx, token)
			return app.ModuleManager.RunMigrations(ctx, app.Configurator(), from)
		})
	}
	must(app.Load(true))
	return app
}

func main() {
	var (
		modules  module.BasicManager
		encoding codec.Codec
		txConfig client.TxConfig
	)
	inject([]any{log.NewNopLogger()}, &modules, &encoding, &txConfig)
	base := client.Context{}.WithCodec(encoding).WithInterfaceRegistry(encoding.InterfaceRegistry()).
		WithTxConfig(txConfig).WithAccountRetriever(authtypes.AccountRetriever{}).WithInput(os.Stdin).WithViper("")
	root := &cobra.Command{
		Use:          "chaind",
		SilenceUsage: true,
		PersistentPreRunE: func(command *cobra.Command, _ []string) error {
			if err := client.SetCmdClientContextHandler(base, command); err != nil {
				return err
			}
			return server.InterceptConfigsPreRunHandler(command, "", nil, comet.DefaultConfig())
		},
	}
	root.SetOut(os.Stdout)
	const home = ".chaind"
	tx := &cobra.Command{Use: "tx"}
	modules.AddTxCommands(tx)
	root.AddCommand(tx, keys.Commands(), genutilcli.InitCmd(modules, home), genutilcli.Commands(txConfig, modules, home))
	server.AddCommands(root, home, newApp, nil, func(*cobra.Command) {})
	must(servercmd.Execute(root, "CHAIND", home))
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
