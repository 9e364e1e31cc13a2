package main

import (
	"io/fs"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// realCatalog enters Holt's own repository.
func realCatalog(t *testing.T) catalog {
	root, err := testkit.Repository()
	testkit.Must(t, err)
	t.Chdir(root)
	c, err := readCatalog()
	testkit.Must(t, err)
	return c
}

func TestTheGatesForAReleaseTakeAtMostThreeHours(t *testing.T) {
	release := realCatalog(t).sets[releaseSet]
	passes, err := record(recordFile).read()
	testkit.Must(t, err)
	for _, g := range release {
		if _, passed := passes[g.name]; !passed {
			t.Errorf("%s has no recorded time; pass it before you add it to the set %s", g.name, releaseSet)
		}
	}
	if minutes := recordedMinutes(release, passes); minutes > 180 {
		t.Errorf("the gates for a release took %d minutes; shorten one, or choose others in %s", minutes, setsFile)
	}
}

func TestTheGatesForAReleaseCoverEveryArea(t *testing.T) {
	c := realCatalog(t)
	isForRelease := func(g gate) bool { return slices.Contains(c.sets[releaseSet], g) }
	var inAnArea []gate
	for area, gates := range c.sets {
		if area == releaseSet {
			continue
		}
		inAnArea = append(inAnArea, gates...)
		if !slices.ContainsFunc(gates, isForRelease) {
			t.Errorf("%s: no gate of the area %s is in the set %s", setsFile, area, releaseSet)
		}
	}
	for _, g := range c.gates {
		if !slices.Contains(inAnArea, g) {
			t.Errorf("%s: add the gate %s to an area", setsFile, g.name)
		}
	}
}

func TestNoSetHasTheNameOfAGate(t *testing.T) {
	c := realCatalog(t)
	for name := range c.sets {
		if slices.ContainsFunc(c.gates, func(g gate) bool { return matches(name, g.name) }) {
			t.Errorf("%s: rename the set %s, because a gate has that name", setsFile, name)
		}
	}
}

func TestEveryPathRuleDecidesForSomeFile(t *testing.T) {
	rules, err := readPathRules(realCatalog(t))
	testkit.Must(t, err)
	used := map[int]bool{}
	testkit.Must(t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !entry.IsDir() {
			used[rules.indexFor(path)] = true
		} else if path == "bin" || path == ".git" || entry.Name() == "node_modules" {
			return filepath.SkipDir
		}
		return nil
	}))
	for i, rule := range rules {
		if !used[i] {
			t.Errorf("%s: %s does not exist, or earlier lines match all its files; update or delete the line", pathsFile, rule.pattern)
		}
	}
}
