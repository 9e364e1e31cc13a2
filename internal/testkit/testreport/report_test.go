package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/internal/testkit"
)

func play(t *testing.T, events ...event) (printed string, results []result) {
	var in, out strings.Builder
	for _, e := range events {
		testkit.Must(t, json.NewEncoder(&in).Encode(e))
	}
	results, err := printEvents(strings.NewReader(in.String()), &out)
	testkit.Must(t, err)
	return out.String(), results
}

func says(pkg, test, line string) event {
	return event{Action: "output", Package: pkg, Test: test, Output: line + "\n"}
}

func TestOnlyVerdictsAndFailuresArePrinted(t *testing.T) {
	printed, _ := play(t,
		event{Action: "build-output", Output: "x.go:1: undefined: y\n"},
		says("a", "TestGood", "chatter"), event{Action: "pass", Package: "a", Test: "TestGood"},
		says("a", "", "PASS"), says("a", "", "ok a"), event{Action: "pass", Package: "a"},
		says("b", "TestBad", "=== RUN TestBad"), says("b", "TestBad", "got 1"), event{Action: "fail", Package: "b", Test: "TestBad"},
		says("b", "TestHung", "panic: test timed out"), says("b", "", "FAIL b"), event{Action: "fail", Package: "b"})
	want := "x.go:1: undefined: y\nok a\ngot 1\n--- UNFINISHED: TestHung\npanic: test timed out\nFAIL b\n"
	if diff := cmp.Diff(want, printed); diff != "" {
		t.Error(diff)
	}
}

func TestTheCauseOfAFailureIsRepeatedAfterALongLog(t *testing.T) {
	events := []event{says("a", "TestBad", "    a_test.go:7: got 1"), says("a", "TestBad", "    a_test.go:9: the log:")}
	for range longOutput {
		events = append(events, says("a", "TestBad", "        level=INFO"))
	}
	printed, _ := play(t, append(events, event{Action: "fail", Package: "a", Test: "TestBad"})...)
	want := "level=INFO\nThe last messages of TestBad:\n    a_test.go:7: got 1\n    a_test.go:9: the log:\n"
	if !strings.HasSuffix(printed, want) {
		t.Errorf("the output is:\n%s", printed)
	}
}

func TestTheSlowestTestsLeaveOutWaitsAndCachedResults(t *testing.T) {
	_, results := play(t,
		event{Action: "attr", Package: "a", Test: "TestQueued", Key: testkit.SecondsAttribute, Value: "3"},
		event{Action: "pass", Package: "a", Test: "TestQueued", Elapsed: 500},
		event{Action: "pass", Package: "a", Test: "TestPlain/part", Elapsed: 6},
		event{Action: "pass", Package: "a", Test: "TestPlain", Elapsed: 7}, event{Action: "pass", Package: "a"},
		event{Action: "pass", Package: "b", Test: "TestOld", Elapsed: 90}, says("b", "", "ok b (cached)"), event{Action: "pass", Package: "b"})
	var out strings.Builder
	testkit.Must(t, summarize(results, &out))
	if _, list, _ := strings.Cut(out.String(), "\n"); list != "     7 s  a TestPlain\n     3 s  a TestQueued\n" {
		t.Errorf("the list is:\n%s", list)
	}
}

func TestATestThatRanNowhereFailsTheSummary(t *testing.T) {
	err := summarize([]result{
		{Test: "TestSlow", Action: "skip", SkipMessage: "slow"}, {Test: "TestSlow", Action: "pass"},
		{Test: "TestOfAGate", Action: "skip", SkipMessage: "slow"}, {Test: "TestOfAGate", Action: "skip", SkipMessage: testkit.GatePrefix},
		{Test: "TestLost", Action: "skip", SkipMessage: "slow"}, {Test: "TestLost", Action: "skip", SkipMessage: "race"},
	}, &strings.Builder{})
	if _, list, _ := strings.Cut(fmt.Sprint(err), "\n"); list != " TestLost: race" {
		t.Errorf("got %v, want only TestLost", err)
	}
}
