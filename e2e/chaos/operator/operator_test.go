package operator

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/internal/testkit"
)

func TestASeedRepeatsItsStepsAndARoundHasEachActionByItsWeight(t *testing.T) {
	var want []string
	for _, a := range actions {
		want = append(want, slices.Repeat([]string{a.name}, a.weight)...)
	}
	slices.Sort(want)
	round := func(seed uint64) (names []string) {
		next := schedule(seed, nil)
		for range want {
			names = append(names, next().name)
		}
		return names
	}
	for seed := range uint64(20) {
		names := round(seed)
		if !slices.Equal(names, round(seed)) || slices.Equal(names, round(seed+1)) {
			t.Errorf("seed %d does not have a schedule of its own: %v", seed, names)
		}
		slices.Sort(names)
		if !slices.Equal(names, want) {
			t.Errorf("a round of seed %d has %v", seed, names)
		}
	}
}

func TestAdviceIsFollowedOnlyIfTheRunCanCompleteIt(t *testing.T) {
	twoCandidates := []judge.Row{{Volume: "v", Health: judge.Unclaimed}, {Volume: "v", Health: judge.Trashed}}
	for command, want := range map[string]bool{
		"holt volume adopt v db -n shop --node a":           true,
		"holt volume adopt v db -n shop --node a --replace": true,
		"holt volume import db FILE -n shop":                true,
		"holt volume import db FILE -n shop --node NODE":    true,
		"holt volume adopt v db -n shop":                    false,
		"holt volume adopt v CLAIM -n NAMESPACE --node a":   false,
		"": false,
	} {
		a, ok := adviceOf(judge.Row{Volume: "v", Command: command}, twoCandidates)
		if ok != want || ok && a.claim != (claim{"shop", "db"}) {
			t.Errorf("%q: got %t for the PVC %s, want %t", command, ok, a.claim, want)
		}
	}
}

func TestTheScannerFindsOnlyWholeFilesThatAPodWouldSee(t *testing.T) {
	testkit.Slow(t)
	testkit.RequireRoot(t)
	m := &machine{host: "host", node: "node", dataDir: t.TempDir()}
	for file, content := range map[string]string{
		"volumes/a/token-1":          tokenContent("token-1"),
		"volumes/a/token-2":          "tok",
		"volumes/.transfers/token-3": tokenContent("token-3"),
		"content/data/token-4":       tokenContent("token-4"),
		"content/data/token-5":       tokenContent("token-5"),
		"diskimages/b/image":         "",
		"diskimages/c/image":         tokenContent("token-6"),
		"diskimages/d/copy.json":     "{}",
	} {
		path := filepath.Join(m.dataDir, file)
		testkit.Must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		testkit.Must(t, os.WriteFile(path, []byte(content), 0o644))
	}
	image := filepath.Join(m.dataDir, "diskimages/b/image")
	testkit.Must(t, exec.Command("mkfs.ext4", "-d", filepath.Join(m.dataDir, "content"), image, "8M").Run())
	testkit.Must(t, exec.Command("debugfs", "-w", "-R", "rm /data/token-5", image).Run())

	found, err := newScanner(t.TempDir()).scan(t.Context(), m)
	testkit.Must(t, err)
	var got []string
	for _, c := range found {
		got = append(got, c.Volume+":"+strings.Join(c.Tokens, ","))
	}
	if !slices.Equal(got, []string{"a:token-1", "b:token-4", "c:"}) || found[2].Problem == "" {
		t.Errorf("found %v", found)
	}
}

func TestTheVictimsTakeTurnsAtEachStage(t *testing.T) {
	kills := Kills{}
	moments := []Moment{{"copy", starting}, {"copy", claimFilling}, {"restore", starting}}
	for range victims {
		for _, at := range moments {
			kills.add(at, kills.rarest(at, victims))
		}
	}
	if got := strings.Count(kills.String(), "command 1, leader 1, agent 1"); got != len(moments) {
		t.Errorf("after three rounds, the kills are:\n%s", kills)
	}
}
