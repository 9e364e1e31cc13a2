package structure

import "fmt"

// serverPackagesOfCommands lists the packages below server/ that cli may import, and the files or directories that may
// import each. The package server itself is open to all of cli.
var serverPackagesOfCommands = map[string][]string{
	// Their types are in server.Config, which the flags of holt server fill in.
	"server/audit":        {"cli/server.go"},
	"server/auth/oidc":    {"cli/oidcflags.go"},
	"server/console/port": {"cli/server.go"},

	// These commands read and write backup files, also without a cluster.
	"server/backup": {"cli/drill", "cli/drill.go", "cli/keysfile.go", "cli/locationrestore.go", "cli/serverrestore.go", "cli/snapshot.go",
		"cli/snapshotimages.go"},
	"server/backup/s3": {"cli/drill.go", "cli/keysfile.go", "cli/s3.go", "cli/serverrestore.go", "cli/snapshot.go", "cli/snapshotimages.go"},
	// These commands restore, recover or check a cluster while none of its servers runs.
	"server/backup/recovery":        {"cli/drill", "cli/drill.go", "cli/locationpoints.go", "cli/locationrestore.go", "cli/recover.go", "cli/serverrestore.go"},
	"server/backup/amend/totalloss": {"cli/locationpoints.go", "cli/locationrestore.go"},
	// holt install checks manifests before there is a cluster.
	"server/kinds": {"cli/install/manifests.go"},

	// Commands and servers write the same directory of images next to the backups, so they share the code for it.
	"server/registry/imagebackup": {"cli/drill.go", "cli/snapshotimages.go"},
	// The built-in CRDs are embedded in the form that the store keeps, and only server code can decode that form.
	"server/objects/bundle":            {"cli/bundles.go"},
	"server/objects/volumesnapshotapi": {"cli/bundles.go"},
	"server/sites/gatewayapi":          {"cli/bundles.go"},
}

var commandRules = []rule{
	{
		name: "commands are clients of the API",
		why: "a command that imports a handler for its types depends on everything that the handler needs, and hides which " +
			"types are on the wire. Put paths and JSON types below internal/holtapi, and code that only prints or fetches " +
			"below cli. If a command needs a server's logic without a cluster, add it to serverPackagesOfCommands with the reason.",
		check: serverImportsOfCommands,
		sample: map[string]string{
			"cli/server.go":      importing("HOLT/server", "HOLT/server/audit", "HOLT/server/auth"),
			"cli/drill/run.go":   importing("HOLT/server/backup"),
			"cli/why.go":         importing("HOLT/internal/holtapi", "HOLT/server/backup"),
			"cli/why_test.go":    importing("HOLT/server/diagnosis"),
			"cli/deploy/wait.go": importing("HOLT/server/diagnosis"),
			"e2e/harness/a.go":   importing("HOLT/server/diagnosis"),
		},
		want: []string{
			"cli/deploy/wait.go:3: imports server/diagnosis",
			"cli/server.go:7: imports server/auth",
			"cli/why.go:5: imports server/backup",
		},
	},
}

func serverImportsOfCommands(tr *tree) []string {
	var out []string
	for _, f := range tr.files {
		if !below(f.dir, "cli") || f.test() {
			continue
		}
		for _, spec := range f.ast.Imports {
			dir, isLocal := local(importPath(spec))
			belowServer := isLocal && dir != "server" && below(dir, "server")
			if belowServer && !belowAny(f.path, serverPackagesOfCommands[dir]) {
				out = append(out, fmt.Sprintf("%s: imports %s", tr.at(spec.Pos()), dir))
			}
		}
	}
	return out
}
