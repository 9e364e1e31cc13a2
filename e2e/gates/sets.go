package main

import (
	"fmt"
	"slices"
	"strings"
)

const (
	setsFile = "e2e/gates/sets.txt"
	// releaseSet is the set that a release must pass. All other sets are areas.
	releaseSet = "release"
)

// catalog has all gates, and the sets that they form.
type catalog struct {
	gates []gate
	sets  map[string][]gate
}

func readCatalog() (catalog, error) {
	gates, err := readGates()
	if err != nil {
		return catalog{}, err
	}
	lines, err := readLines(setsFile)
	if err != nil {
		return catalog{}, err
	}
	c := catalog{gates: gates, sets: map[string][]gate{}}
	for _, line := range lines {
		words := strings.Fields(line)
		members, err := c.find(words[1:]...)
		if err != nil {
			return catalog{}, fmt.Errorf("%s: %w", setsFile, err)
		}
		name := words[0]
		c.sets[name] = append(c.sets[name], members...)
	}
	return c, nil
}

// find returns the gates that the names stand for. A name is that of a gate, of a gate with parts or of a set, or it is a pattern.
func (c catalog) find(names ...string) ([]gate, error) {
	var found []gate
	for _, name := range names {
		selected := slices.Clone(c.sets[name])
		for _, g := range c.gates {
			if matches(name, g.name) {
				selected = append(selected, g)
			}
		}
		if len(selected) == 0 {
			return nil, fmt.Errorf("there is no gate %q; make gates lists them, and %s has the sets", name, setsFile)
		}
		found = append(found, selected...)
	}
	return found, nil
}

// matches reports whether a gate or a file is the pattern itself or lies below it. The first * in a pattern stands for any text.
func matches(pattern, name string) bool {
	prefix, suffix, hasWildcard := strings.Cut(pattern, "*")
	if !hasWildcard {
		return name == pattern || strings.HasPrefix(name, pattern+"/")
	}
	rest, hasPrefix := strings.CutPrefix(name, prefix)
	return hasPrefix && strings.HasSuffix(rest, suffix)
}
