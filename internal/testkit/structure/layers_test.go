package structure

import (
	"fmt"
	"slices"
	"strings"
)

// serverLayers lists the directories of server/ from the bottom up. Each may import only those before it.
var serverLayers = []string{
	"kinds", "objects", "consensus", "routes", "auth", "audit", "transport", "collector", "admission", "controllers", "scheduler", "api",
	"sites", "cluster", "backup", "registry", "diagnosis", "monitoring", "console",
}

var layerRules = []rule{
	{
		name: "the server's directories form layers",
		why: "a reader can learn the server from the bottom up only if its directories have no import cycle. Move the shared code " +
			"to a lower layer, or declare an interface and let server.go wire it. server/doc.go describes the layers.",
		check: upwardImports,
		sample: map[string]string{
			"server/server.go":          importing("HOLT/server/console/port"),
			"server/api/a.go":           importing("HOLT/server/kinds", "HOLT/server/api/storage", "HOLT/server/cluster/keyring"),
			"server/api/a_test.go":      importing("HOLT/server/cluster/keyring"),
			"server/somethingnew/a.go":  source(),
			"server/objects/quota/a.go": importing("HOLT/fsm"),
		},
		want: []string{
			"server/api/a.go:7: api imports cluster, which is a higher layer",
			"server/somethingnew/a.go: somethingnew is not in serverLayers",
		},
	},
	{
		name: "package server only wires",
		why: fmt.Sprintf("code in package server can reach the whole Config and every layer, and can only be tested with a whole "+
			"server. Put logic into the layer that owns its subject, give it the inputs that it needs, and wire it here. The package "+
			"does not read or write files itself, and has at most %d lines.", wiringLimit),
		check: logicInWiring,
		sample: map[string]string{
			"server/server.go":      importing("os", "net/http"),
			"server/long.go":        source(strings.Repeat("\n", wiringLimit-7)),
			"server/server_test.go": importing("os"),
			"server/api/a.go":       importing("os"),
		},
		want: []string{
			"server/server.go:3: imports os",
			fmt.Sprintf("server: has %d lines, the limit is %d", wiringLimit+1, wiringLimit),
		},
	},
}

// wiringLimit bounds the lines of package server, without its tests. It leaves room to wire a few more parts.
const wiringLimit = 3000

func logicInWiring(tr *tree) []string {
	var out []string
	lines := 0
	for _, f := range tr.files {
		if f.dir != "server" || f.test() {
			continue
		}
		lines += f.lines
		for _, spec := range f.ast.Imports {
			if path := importPath(spec); path == "os" || path == "io/fs" {
				out = append(out, fmt.Sprintf("%s: imports %s", tr.at(spec.Pos()), path))
			}
		}
	}
	if lines > wiringLimit {
		out = append(out, fmt.Sprintf("server: has %d lines, the limit is %d", lines, wiringLimit))
	}
	return out
}

func upwardImports(tr *tree) []string {
	var out []string
	for _, f := range tr.files {
		own, inServer := layerOf(f.dir)
		if !inServer || f.test() {
			continue
		}
		height := slices.Index(serverLayers, own)
		if height < 0 {
			out = append(out, fmt.Sprintf("%s: %s is not in serverLayers", f.path, own))
			continue
		}
		for _, spec := range f.ast.Imports {
			dir, isLocal := local(importPath(spec))
			other, inServer := layerOf(dir)
			if isLocal && inServer && slices.Index(serverLayers, other) > height {
				out = append(out, fmt.Sprintf("%s: %s imports %s, which is a higher layer", tr.at(spec.Pos()), own, other))
			}
		}
	}
	return out
}

// layerOf returns "api" for server/api and for everything below it.
func layerOf(dir string) (layer string, inServer bool) {
	rest, inServer := strings.CutPrefix(dir, "server/")
	layer, _, _ = strings.Cut(rest, "/")
	return layer, inServer
}
