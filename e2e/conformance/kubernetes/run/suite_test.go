package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestAListSelectsItsTestsAndNoOthers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "list")
	text := "# two\n[sig-a] Things (x) should work [Conformance]\n\n[sig-b] *other* things [Serial]\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	tests, err := selection{list: file}.read()
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"[sig-a] Things (x) should work [Conformance]", "[sig-b] *other* things [Serial]"}
	if diff := cmp.Diff(want, tests.names); diff != "" {
		t.Errorf("the names (-want +got):\n%s", diff)
	}
	re := regexp.MustCompile(tests.pattern)
	for text, match := range map[string]bool{
		"Kubernetes e2e suite [sig-a] Things (x) should work [Conformance]":      true,
		"Kubernetes e2e suite [sig-b] *other* things [Serial]":                   true,
		"Kubernetes e2e suite [sig-a] Things (x) should work [Conformance] more": false,
		"Kubernetes e2e suite [sig-a] Things x should work [Conformance]":        false,
	} {
		if re.MatchString(text) != match {
			t.Errorf("%q: selected is %v", text, !match)
		}
	}
}

func TestWhatCannotSelectIsRefused(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, []byte("# nothing\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	unexplained := filepath.Join(t.TempDir(), "unexplained")
	if err := os.WriteFile(unexplained, []byte("# about a\na\ndiffers: b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]selection{
		"a difference without an explanation": {list: unexplained},

		"a bad expression": {focus: "("}, "no file": {list: empty + "-none"}, "an empty file": {list: empty},
	} {
		if _, err := s.read(); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// junit is what e2e.test writes, in short.
const junit = `<?xml version="1.0" encoding="UTF-8"?>
<testsuites tests="6" failures="1">
 <testsuite name="Kubernetes e2e suite">
  <testcase name="[ReportBeforeSuite]" status="passed" time="0"></testcase>
  <testcase name="[It] b fails [Conformance]" status="failed" time="2.5">
   <failure type="failed">[FAILED] want 1&#xA;got 2&#xA;3&#xA;4&#xA;5&#xA;6&#xA;7</failure>
  </testcase>
  <testcase name="[It] a passes [kubelet: [&gt;=1.35]]" status="passed" time="1"></testcase>
  <testcase name="[It] c is left out" status="skipped" time="0"><skipped message="skipped"></skipped></testcase>
  <testcase name="[It] d skips itself" status="skipped" time="0"><skipped message="skipped - needs a cloud"></skipped></testcase>
  <testcase name="[It] e panics" status="panicked" time="0"><error type="panicked">oh</error></testcase>
 </testsuite>
</testsuites>`

func TestAReportTellsTheOutcomes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "junit.xml")
	if err := os.WriteFile(file, []byte(junit), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := readReport(file)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := r.print(&b); err != nil {
		t.Fatal(err)
	}
	want := `passed     1.0s  a passes
failed     2.5s  b fails [Conformance]
                   want 1
                   got 2
                   3
                   4
                   5
                   6
skipped    0.0s  d skips itself
                   needs a cloud
failed     0.0s  e panics
                   oh

1 passed, 2 failed, 1 skipped
`
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Errorf("the report (-want +got):\n%s", diff)
	}
	if err := r.verdict(); err == nil || !strings.Contains(err.Error(), "2 of 4") {
		t.Errorf("the verdict is %v", err)
	}
	if err := r.missing([]string{"a passes", "d skips itself"}); err != nil {
		t.Error(err)
	}
	if err := r.missing([]string{"a passes", "c is left out", "z"}); err == nil || !strings.HasSuffix(err.Error(), "tests:\nc is left out\nz") {
		t.Errorf("missing: %v", err)
	}
	if err := (report{}).verdict(); err == nil {
		t.Error("a run without a test is a success")
	}
}

func TestOnlyAMarkedTestMayFail(t *testing.T) {
	file := filepath.Join(t.TempDir(), "list")
	if err := os.WriteFile(file, []byte("# No etcd.\ndiffers: a\n# Not on every kernel.\ndiffers: b\nc\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tests, err := selection{list: file}.read()
	if err != nil {
		t.Fatal(err)
	}
	r := report{{name: "a", outcome: failed}, {name: "b", outcome: passed}, {name: "c", outcome: failed}}
	r.excuse(tests.differences)
	var b strings.Builder
	if err := errors.Join(r.print(&b), r.missing(tests.names), r[:2].verdict()); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"differs    0.0s  a\n", "No etcd.", "1 passed, 1 failed, 0 skipped, 1 with a true difference\n"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &b)
		}
	}
	if r.verdict() == nil {
		t.Error("the failure of c is a success")
	}
}

func TestTheManualExplainsEachDifference(t *testing.T) {
	lists, err := filepath.Glob("*.txt")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../../../docs/reference/conformance.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, list := range lists {
		tests, err := selection{list: list}.read()
		if err != nil {
			t.Fatal(err)
		}
		for name, why := range tests.differences {
			if !strings.Contains(string(page), why) {
				t.Errorf("conformance.md lacks %q, the explanation of %s", why, name)
			}
		}
	}
}
