package structure

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	ciScript = ".ci/run"
	gateList = "e2e/gates/list.txt"
)

// outsideTiers lists the make targets that are no tests of their own, each with what it is instead.
var outsideTiers = map[string]string{
	"run": "starts the example", "down": "stops it", "clean": "deletes what was built", "help": "lists the targets",
	"gate": "runs a gate", "gates": "shows their record",
	"check":            "a selection from make test and CI that needs no root",
	"e2e-console":      "a selection from make e2e",
	"chaos-short":      "a selection from make e2e",
	"console":          "builds the console's page",
	"console-pictures": "takes the manual's pictures",
	"release-data":     "records the data of a release",
	"vagrant-box":      "builds a box",
	"bench":            "measures", "bench-scale": "measures", "figures": "writes measurements into the manual",
}

// platformTags are the build tags that select a system. No target has to set them.
var platformTags = []string{"linux", "unix", "darwin", "windows", "cgo"}

var tierRules = []rule{
	{
		name: "every target belongs to a tier",
		why: "a test that nothing runs stops working unnoticed. Make the target a part of make test, a step of " + ciScript +
			", or a gate in " + gateList + ". If it is no test, add it to outsideTiers.",
		check: targetsWithoutATier,
		sample: map[string]string{
			"Makefile":  "test: quick ## lost\nquick:\n\t$(MAKE) inner\ninner:\nlost: X = quick\nlost:\nhelp:\n",
			"make/a.mk": "lint: \\\n\t$(if $(X),vet)\nvet:\nlong:\n",
			ciScript:    "steps=(test lint)\n",
			gateList:    "# lost\na/b  long STEPS='lost'\nc gone\n",
		},
		want: []string{"e2e/gates/list.txt: the Makefile has no target gone", "make lost: belongs to no tier"},
	},
	{
		name: "every test belongs to a tier",
		why: "a test that nothing runs stops working unnoticed. A test skips itself only through the marks of internal/testkit, and a " +
			"target of some tier must run each module, each build tag and each test that calls testkit.Gate.",
		check: testsWithoutATier,
		sample: map[string]string{
			"Makefile": "test:\n\tgo test -tags run ./...\n\tgo -C tested test\nlong:\n\tgo test -run '^Test(A|B)$$' ./a\nlost:\n\tgo test -tags never\n",
			ciScript:   "steps=(test)\n",
			gateList:   "long long\n",
			"a/a_test.go": source(`func TestA(t *testing.T) { testkit.Gate(t, "long") }`, `func TestAB(t *testing.T) { testkit.Gate(t, "long") }`,
				`func TestC(t *testing.T) { testkit.Gate(t, "lost") }`, `func TestD(t *testing.T) { t.Skip("later") }`),
			"a/b_test.go":   "//go:build linux && run && never\n\n" + source(),
			"tested/go.mod": "module a", "tested/a_test.go": source(), "other/go.mod": "module b", "other/a_test.go": source(),
		},
		want: []string{
			"a/a_test.go:4: make long does not select TestAB",
			"a/a_test.go:5: make lost belongs to no gate",
			"a/a_test.go:6: skips a test without a mark",
			"a/b_test.go: no tier sets the build tag never",
			"other/a_test.go: no tier tests the module other",
		},
	},
}

var ciSteps = regexp.MustCompile(`(?m)^steps=\((.*)\)$`)

// ciGoals returns the targets that CI runs. make test is the first of them.
func (tr *tree) ciGoals() []string {
	match := ciSteps.FindStringSubmatch(tr.read(ciScript))
	if match == nil {
		return nil
	}
	return strings.Fields(match[1])
}

// gateGoals returns the targets that the gates run.
func (tr *tree) gateGoals() []string {
	var all []string
	for line := range strings.Lines(tr.read(gateList)) {
		if name, arguments, _ := strings.Cut(line, " "); !strings.HasPrefix(name, "#") {
			all = append(all, goals("make "+arguments)...)
		}
	}
	return all
}

func targetsWithoutATier(tr *tree) []string {
	var out []string
	rules := tr.makeRules()
	for _, goal := range tr.gateGoals() {
		if rules[goal] == nil {
			out = append(out, gateList+": the Makefile has no target "+goal)
		}
	}
	known := reached(rules, slices.Concat(tr.ciGoals(), tr.gateGoals(), slices.Collect(maps.Keys(outsideTiers))))
	for name := range rules {
		if !known[name] {
			out = append(out, "make "+name+": belongs to no tier")
		}
	}
	return out
}

func testsWithoutATier(tr *tree) []string {
	rules := tr.makeRules()
	inGates := reached(rules, tr.gateGoals())
	var recipes string
	for name := range reached(rules, slices.Concat(tr.ciGoals(), tr.gateGoals())) {
		recipes += rules[name].recipe
	}

	var out []string
	for _, f := range tr.files {
		if f.test() {
			out = append(out, unbuiltTestFile(f, recipes)...)
		}
		if f.dir == "internal/testkit" {
			continue
		}
		for _, decl := range f.ast.Decls {
			if function, ok := decl.(*ast.FuncDecl); ok {
				out = append(out, skipsOutsideTiers(tr, function, rules, inGates)...)
			}
		}
	}
	return out
}

// unbuiltTestFile reports a file that none of the recipes compiles, because of its module or a build tag.
func unbuiltTestFile(f *file, recipes string) []string {
	var out []string
	if f.module != "." && !regexp.MustCompile(regexp.QuoteMeta(f.module)+` (test\b|&& \$\(UNIT_TEST\))`).MatchString(recipes) {
		out = append(out, f.path+": no tier tests the module "+f.module)
	}
	for _, tag := range buildTags(f) {
		if !slices.Contains(platformTags, tag) && !strings.Contains(recipes, "-tags "+tag+" ") {
			out = append(out, f.path+": no tier sets the build tag "+tag)
		}
	}
	return out
}

func buildTags(f *file) []string {
	if len(f.ast.Comments) == 0 {
		return nil
	}
	line := f.ast.Comments[0].List[0].Text
	if !constraint.IsGoBuild(line) {
		return nil
	}
	return regexp.MustCompile(`\w+`).FindAllString(strings.TrimPrefix(line, "//go:build"), -1)
}

var runFlag = regexp.MustCompile(`-run '([^']*)'`)

// skipsOutsideTiers reports each plain skip in a function, and each call of testkit.Gate whose target would not run the test.
func skipsOutsideTiers(tr *tree, function *ast.FuncDecl, rules map[string]*makeRule, inGates map[string]bool) []string {
	var out []string
	for node := range ast.Preorder(function) {
		call, ok := node.(*ast.CallExpr)
		if !ok {
			continue
		}
		place := tr.at(call.Pos())
		if slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, lastName(call)) {
			out = append(out, place+": skips a test without a mark")
		}
		if receiver(call.Fun) != "testkit.Gate" {
			continue
		}
		var target string
		if literal, ok := call.Args[1].(*ast.BasicLit); ok {
			target, _ = strconv.Unquote(literal.Value) // the parser has checked it
		}
		if !inGates[target] {
			out = append(out, fmt.Sprintf("%s: make %s belongs to no gate", place, target))
		} else if !selectsTest(rules[target].recipe, function.Name.Name) {
			out = append(out, fmt.Sprintf("%s: make %s does not select %s", place, target, function.Name.Name))
		}
	}
	return out
}

func selectsTest(recipe, test string) bool {
	flag := runFlag.FindStringSubmatch(recipe)
	if flag == nil {
		return false
	}
	selects, err := regexp.MatchString(strings.ReplaceAll(flag[1], "$$", "$"), test)
	return err == nil && selects
}
