package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"syscall"

	"github.com/holt-project/holt/e2e/bench/peers/side"
)

var (
	kindsFlag = flag.String("kinds", ".*", "a regular expression for the whole names of the kinds to compare")
	seed      = flag.Uint64("seed", 1, "picks the odd values")
	odd       = flag.Int("odd", 2, "how many odd values each field gets")
	again     = flag.Bool("again", false, "only the cases that had an unexplained difference when they last ran")
	strict    = flag.Bool("strict", false, "report the intended differences too")
	holtFlag  = flag.String("holt", "bin/holt", "Holt's binary")
	peers     = flag.String("peers", "bin/peers", "the folder with the programs apiserver and etcd")
	cacheFile = flag.String("cache", "bin/compare/answers", "the file for the answers of kube-apiserver")
)

func main() {
	flag.Parse()
	debug.SetGCPercent(400)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	selected, err := regexp.Compile("^(" + *kindsFlag + ")$")
	if err != nil {
		return fmt.Errorf("-kinds: %w", err)
	}
	suites, err := selectSuites(selected)
	if err != nil {
		return err
	}
	withDocuments := selected.MatchString(documentsKind)
	if len(suites) == 0 && !withDocuments {
		return fmt.Errorf("-kinds %s matches no kind; try -kinds 'Pod|Service'", *kindsFlag)
	}
	intended, err := readIntended()
	if err != nil {
		return fmt.Errorf("intended.yaml: %w", err)
	}
	if *strict {
		intended = nil
	}
	apiserver := filepath.Join(*peers, "apiserver")
	known, err := readCache(*cacheFile, apiserver)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(*cacheFile), 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "holt-compare-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, known.write(*cacheFile), os.RemoveAll(dir)) }()
	cluster, err := side.KubernetesWithAccounts(apiserver, filepath.Join(*peers, "etcd"), dir)
	if err != nil {
		return err
	}
	holt := &server{name: "Holt", cluster: side.HoltBeside(*holtFlag, dir)}
	kubernetes := &server{name: "Kubernetes", cluster: cluster}
	defer holt.cluster.Stop()
	defer kubernetes.cluster.Stop()

	rep := &report{intended: intended, groups: map[string]*group{}}
	// The documents come first, because the examples include CRDs, which change them.
	if withDocuments {
		if err := compareDocuments(ctx, holt, kubernetes, rep); err != nil {
			return err
		}
	}
	for _, s := range suites {
		if err := compare(ctx, s, holt, kubernetes, known, rep); err != nil {
			return err
		}
	}
	fmt.Print(rep)
	if rep.unexplained > 0 {
		return errors.New("change Holt's rules, or add the differences to e2e/compare/intended.yaml and to the manual")
	}
	return nil
}

func selectSuites(selected *regexp.Regexp) ([]*suite, error) {
	examples, err := readExamples("examples/*.yaml")
	if err != nil {
		return nil, err
	}
	declared, err := readConstants()
	if err != nil {
		return nil, err
	}
	var suites []*suite
	walkers := map[string]*walker{}
	for _, e := range examples {
		kind := e.kind.GVK.Kind
		key := e.kind.GVK.String()
		if !selected.MatchString(kind) {
			continue
		}
		if walkers[key] == nil {
			walkers[key] = &walker{picker: picker{*seed, max(*odd, 0), declared}, kind: kind, seen: map[string]bool{}}
		}
		suites = append(suites, newSuite(e, walkers[key].changesOf(e)))
	}
	return suites, nil
}

// compare runs the cases of one example.
func compare(ctx context.Context, s *suite, holt, kubernetes *server, known *cache, rep *report) error {
	wanted := func(c id) bool { return !*again || known.Differed[c] }
	theirs, err := kubernetes.ask(ctx, s, func(c id) bool { return wanted(c) && known.Answers[c].Code == 0 })
	if err != nil {
		return err
	}
	maps.Copy(known.Answers, theirs)
	ours, err := holt.ask(ctx, s, wanted)
	if err != nil {
		return err
	}
	for _, r := range s.only(slices.Concat(s.creates, s.updates), wanted) {
		c := s.id(r)
		known.Differed[c] = rep.add(s, r, ours[c], known.Answers[c])
	}
	if len(ours) > 0 {
		fmt.Fprintf(os.Stderr, "%6d cases of %s %s\n", len(ours), s.kind.GVK.Kind, s.name)
	}
	return nil
}
