package structure

import (
	"go/ast"
	"strings"
)

const releasedNames = "internal/testkit/structure/testdata/released.txt"

var releaseRules = []rule{
	{
		name: "released names stay",
		why: "other programs may import server, agent, fsm and cli. " + releasedNames + " lists their released names. " +
			"New names are free; keep an old name as an alias or a wrapper.",
		check: missingExports,
		sample: map[string]string{
			releasedNames:   "# comment\nfsm.Gone\nfsm.Max\nfsm.Store\nfsm.Store.Apply\nfsm.Store.Size\nfsm.Store.View\n",
			"fsm/a.go":      source("const Max, Added = 1, 2", "type Store struct{ Size int }", "func (*Store) Apply() {}", "func View() {}"),
			"fsm/a_test.go": source("func Gone() {}"),
		},
		want: []string{"fsm.Gone: is released and no longer declared", "fsm.Store.View: is released and no longer declared"},
	},
}

func missingExports(tr *tree) []string {
	list := tr.read(releasedNames)
	if list == "" {
		return []string{releasedNames + ": is missing or empty"}
	}
	var out []string
	declared := exports(tr)
	for line := range strings.Lines(list) {
		if name := strings.TrimSpace(line); !strings.HasPrefix(name, "#") && !declared[name] {
			out = append(out, name+": is released and no longer declared")
		}
	}
	return out
}

// exports returns the exported names of the tree as directory.Name and directory.Type.Member.
func exports(tr *tree) map[string]bool {
	names := map[string]bool{}
	for _, f := range tr.files {
		for _, d := range declarations(f) {
			switch {
			case f.test() || !d.name.IsExported():
			case d.parent == "":
				names[f.dir+"."+d.name.Name] = true
			case ast.IsExported(d.parent):
				names[f.dir+"."+d.parent+"."+d.name.Name] = true
			}
		}
	}
	return names
}
