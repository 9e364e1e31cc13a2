package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/testkit"
)

// event is one line of go test -json. See go doc test2json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
	Key, Value                    string
}

// packageRun collects the events of one package.
type packageRun struct {
	// output has the lines of the tests that have not finished, by name. The package's own lines have the empty name.
	output map[string][]string
	// ownSeconds has the times that tests have reported with testkit.SecondsAttribute.
	ownSeconds map[string]float64
	results    []result
}

// printEvents prints one line for each package, and the output of whatever has failed.
func printEvents(in io.Reader, out io.Writer) ([]result, error) {
	var results []result
	running := map[string]*packageRun{}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			fmt.Fprintln(out, lines.Text())
			continue
		}
		if e.Package == "" { // a message of the compiler
			fmt.Fprint(out, e.Output)
			continue
		}
		if running[e.Package] == nil {
			running[e.Package] = &packageRun{output: map[string][]string{}, ownSeconds: map[string]float64{}}
		}
		p := running[e.Package]
		finished := e.Action == "pass" || e.Action == "fail" || e.Action == "skip"
		switch {
		case e.Action == "output" && !strings.HasPrefix(e.Output, "=== "):
			p.output[e.Test] = append(p.output[e.Test], e.Output)
		case e.Action == "attr" && e.Key == testkit.SecondsAttribute:
			p.ownSeconds[e.Test], _ = strconv.ParseFloat(e.Value, 64) // the test has formatted a number
		case finished && e.Test != "":
			p.finishTest(e, out)
		case finished:
			results = append(results, p.finish(e, out)...)
			delete(running, e.Package)
		}
	}
	for _, interrupted := range running {
		interrupted.printRest(out)
	}
	return results, lines.Err()
}

func (p *packageRun) finishTest(e event, out io.Writer) {
	output := p.output[e.Test]
	delete(p.output, e.Test)
	r := result{Package: e.Package, Test: e.Test, Action: e.Action, Seconds: e.Elapsed, Timed: !strings.Contains(e.Test, "/")}
	if seconds, ok := p.ownSeconds[e.Test]; ok {
		r.Seconds = seconds
		r.Timed = true
	}
	switch {
	case e.Action == "fail":
		fmt.Fprint(out, strings.Join(output, ""))
		repeatMessages(e.Test, output, out)
	case e.Action == "skip":
		r.SkipMessage = skipMessage(output)
	}
	p.results = append(p.results, r)
}

const (
	// longOutput is the number of lines beyond which the cause of a failure is easily missed, or cut off by a CI service.
	longOutput       = 30
	repeatedMessages = 10
)

// messageStart matches the first line of what a test has passed to Log, Error or Fatal.
var messageStart = regexp.MustCompile(`^\s+\S+\.go:\d+: `)

// repeatMessages follows a long output with the first lines of its last messages. In a test of a cluster, the servers' logs
// come after the failed assertion.
func repeatMessages(test string, output []string, out io.Writer) {
	messages := slices.DeleteFunc(slices.Clone(output), func(line string) bool { return !messageStart.MatchString(line) })
	if len(output) <= longOutput || len(messages) == 0 {
		return
	}
	last := messages[max(len(messages)-repeatedMessages, 0):]
	fmt.Fprintf(out, "The last messages of %s:\n%s", test, strings.Join(last, ""))
}

// skipMessage returns the line that testkit has written, or else all output. A cleanup may have printed more after that line.
func skipMessage(output []string) string {
	for _, line := range output {
		if isAccepted(line) {
			return strings.TrimSpace(line)
		}
	}
	return strings.TrimSpace(strings.Join(output, ""))
}

func (p *packageRun) finish(e event, out io.Writer) []result {
	own := p.output[""]
	switch {
	case e.Action == "fail":
		p.printRest(out)
	case e.Action == "pass" && len(own) > 0:
		verdict := own[len(own)-1]
		fmt.Fprint(out, verdict)
		if strings.Contains(verdict, "(cached)") {
			for i := range p.results {
				p.results[i].Timed = false
			}
		}
	}
	return p.results
}

// printRest prints the output of the tests that a panic or a timeout has cut short, and then that of the package.
func (p *packageRun) printRest(out io.Writer) {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(p.output))) {
		if name != "" {
			fmt.Fprintf(out, "--- UNFINISHED: %s\n", name)
		}
		fmt.Fprint(out, strings.Join(p.output[name], ""))
	}
}
