package structure

import (
	"fmt"
	"path"
)

// ownVersions lists the modules that may require other versions than Holt does, each with its reason.
var ownVersions = map[string]string{
	"e2e/programs/helm":                "Helm requires newer versions",
	"e2e/programs/linters":             "actionlint and govulncheck require other versions",
	"packaging/restic":                 "restic is built as it was released",
	"packaging/tools":                  "nfpm requires newer versions",
	"e2e/programs/coredns":             "only gates and benchmarks build it",
	"e2e/programs/peers":               "Holt is compared with Kubernetes as it was released",
	"e2e/programs/sidecars":            "the sidecars need an older client-go",
	"e2e/conformance/gateway/suite":    "the suite is built as it was released",
	"e2e/conformance/kubernetes/suite": "as above",
}

var buildRules = []rule{
	{
		name: "programs share Holt's versions",
		why: "with another version of one module, Go compiles every package above it a second time, and that can include all of " +
			"k8s.io/api. Run go get in the program's directory with Holt's version, or add the program to ownVersions.",
		check: differingVersions,
		sample: map[string]string{
			"go.mod":                   "module " + modulePath + "\nrequire (\n\ta v1.1.0\n\tb v1.0.0 // indirect\n)\n",
			"x/go.mod":                 "module x\nrequire (\n\ta v1.1.0\n\tb v1.2.0\n\tc v1.0.0\n)\n",
			"e2e/programs/helm/go.mod": "module helm\nrequire a v1.3.0\n",
		},
		want: []string{"x/go.mod: requires b v1.2.0, and Holt v1.0.0"},
	},
}

func differingVersions(tr *tree) []string {
	var out []string
	ofHolt := parseMod(tr.read("go.mod")).versions
	for _, dir := range tr.modules {
		if ownVersions[dir] != "" {
			continue
		}
		name := path.Join(dir, "go.mod")
		for module, version := range parseMod(tr.read(name)).versions {
			if want, shared := ofHolt[module]; shared && version != want {
				out = append(out, fmt.Sprintf("%s: requires %s %s, and Holt %s", name, module, version, want))
			}
		}
	}
	return out
}
