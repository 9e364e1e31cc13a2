package crdspec

import (
	"cmp"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"

	"github.com/holt-project/holt/server/kinds/celguard"
)

// Go's regular expressions do not backtrack, but a match can take the pattern's size times the string's length.
// Repetitions make a short pattern large. So both the size and the product are bounded.
const (
	maxInstructions = 1_000_000  // for all patterns of a CRD
	maxSteps        = 30_000_000 // for all strings of an object
)

// patternSizes caches the estimated number of instructions that each pattern compiles to.
type patternSizes map[string]int

// of returns the number of instructions of a pattern, or 0 if the pattern is invalid.
func (known patternSizes) of(pattern string) int {
	size, ok := known[pattern]
	if ok || pattern == "" {
		return size
	}
	if re, err := syntax.Parse(pattern, syntax.Perl); err == nil { // the structural check reports the error
		size = int(celguard.Instructions(re))
	}
	known[pattern] = size
	return size
}

// Patterns is the part of a schema that has patterns. nil stands for a schema without any.
type Patterns struct {
	size              int
	properties        map[string]*Patterns
	items, additional *Patterns
	branches          []*Patterns // of allOf, anyOf, oneOf, not and CEL rules
}

// NewPatterns collects the patterns of a schema.
func NewPatterns(s *Props) *Patterns { return newPatterns(s, patternSizes{}) }

func newPatterns(s *Props, sizes patternSizes) *Patterns {
	if s == nil {
		return nil
	}
	p := Patterns{size: sizes.of(s.Pattern), properties: map[string]*Patterns{}}
	for name, child := range s.Properties {
		if found := newPatterns(&child, sizes); found != nil {
			p.properties[name] = found
		}
	}
	if s.Items != nil {
		p.items = newPatterns(s.Items.Schema, sizes)
	}
	if s.AdditionalProperties != nil {
		p.additional = newPatterns(s.AdditionalProperties.Schema, sizes)
	}
	branches := slices.Concat(s.AllOf, s.AnyOf, s.OneOf)
	if s.Not != nil {
		branches = append(branches, *s.Not)
	}
	for i := range branches {
		if found := newPatterns(&branches[i], sizes); found != nil {
			p.branches = append(p.branches, found)
		}
	}
	p.branches = append(p.branches, rulePatterns(s, sizes)...)
	if p.size+len(p.properties)+len(p.branches) == 0 && p.items == nil && p.additional == nil {
		return nil
	}
	return &p
}

// matchCall finds a rule's match of a field against a literal, as in self.host.matches('^a+$').
var matchCall = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\bself((?:\.\w+)*)\.(?:matches|find|findAll)\(\s*r?(?:'+([^']*)'|"+([^"]*)")`)
})

// rulePatterns returns the patterns in a node's CEL rules. They count toward the limit because a rule may run for each of
// many items, and evaluation cannot be interrupted between rules.
func rulePatterns(s *Props, sizes patternSizes) (found []*Patterns) {
	for _, rule := range s.XValidations {
		for _, call := range matchCall().FindAllStringSubmatch(rule.Rule, -1) {
			p := &Patterns{size: sizes.of(strings.ReplaceAll(call[2]+call[3], `\\`, `\`))}
			for _, name := range slices.Backward(strings.Split(call[1], ".")[1:]) {
				p = &Patterns{properties: map[string]*Patterns{name: p}}
			}
			found = append(found, p)
		}
	}
	return found
}

// Affordable reports whether the strings in a value can be matched in less than about a second.
func (p *Patterns) Affordable(value any) bool { return p.steps(value) <= maxSteps }

func (p *Patterns) steps(value any) int {
	if p == nil {
		return 0
	}
	n := 0
	switch value := value.(type) {
	case string:
		n = p.size * (len(value) + 1)
	case []any:
		for _, item := range value {
			n += p.items.steps(item)
		}
	case map[string]any:
		for name, item := range value {
			n += cmp.Or(p.properties[name], p.additional).steps(item)
		}
	}
	for _, branch := range p.branches {
		n += branch.steps(value)
	}
	return n
}
