package structure

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
)

// makeRule is what the rules need to know of a make target.
type makeRule struct {
	// calls has the words of its prerequisites, and those after $(MAKE) in its recipe. Some of them are targets.
	calls  []string
	recipe string
}

var (
	ruleLine = regexp.MustCompile(`^([a-z][a-z0-9 -]*):([^=].*)?$`)
	// targetVariable matches what follows the colon if the line only sets a variable for the target.
	targetVariable = regexp.MustCompile(`^\s*(export )?\w+ *[:+?]?=`)
	subMake        = regexp.MustCompile(`\$\(MAKE\)([a-z0-9 -]*)`)
	targetWord     = regexp.MustCompile(`[a-z][a-z0-9./-]*`)
)

// makefiles returns the text of the Makefile and of the files that it includes.
func (tr *tree) makefiles() string {
	text := tr.read("Makefile")
	included, _ := fs.Glob(os.DirFS(tr.root), "make/*.mk") // the pattern is valid
	for _, name := range included {
		text += "\n" + tr.read(name)
	}
	return text
}

// makeRules returns the targets that are not files, by name.
func (tr *tree) makeRules() map[string]*makeRule {
	rules := map[string]*makeRule{}
	var current []*makeRule
	for _, line := range strings.Split(strings.ReplaceAll(tr.makefiles(), "\\\n", " "), "\n") {
		if strings.HasPrefix(line, "\t") {
			for _, r := range current {
				r.recipe += line + "\n"
				for _, call := range subMake.FindAllStringSubmatch(line, -1) {
					r.calls = append(r.calls, strings.Fields(call[1])...)
				}
			}
			continue
		}
		current = nil
		match := ruleLine.FindStringSubmatch(line)
		if match == nil || targetVariable.MatchString(match[2]) {
			continue
		}
		prerequisites, _, _ := strings.Cut(match[2], "##")
		for _, name := range strings.Fields(match[1]) {
			if rules[name] == nil {
				rules[name] = &makeRule{}
			}
			rules[name].calls = append(rules[name].calls, targetWord.FindAllString(prerequisites, -1)...)
			current = append(current, rules[name])
		}
	}
	return rules
}

// reached returns the given targets, and all targets that they need or call.
func reached(rules map[string]*makeRule, goals []string) map[string]bool {
	seen := map[string]bool{}
	var visit func(names []string)
	visit = func(names []string) {
		for _, name := range names {
			if rules[name] != nil && !seen[name] {
				seen[name] = true
				visit(rules[name].calls)
			}
		}
	}
	visit(goals)
	return seen
}
