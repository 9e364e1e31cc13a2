package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

// mistake is an ordinary way to break a cluster. NS in its texts stands for its own namespace.
type mistake struct {
	name string
	// breaks and mends are steps: an object in YAML to apply, arguments of kubectl, "stop HOST", "start HOST", or "$" for the
	// command that holt has printed.
	breaks []string
	// object is KIND/NAME. cause and next are patterns for one finding of holt why, or for one problem of holt status.
	object, cause, next string
	mends               []string
	seenBy              seenBy
}

type seenBy int

const (
	whyAndStatus  seenBy = iota
	briefInStatus        // holt status names the effect, and holt why the cause
	onlyWhy              // the state may be intended
	onlyStatus           // holt why does not take the kind
)

// TestWhy makes each mistake, expects its cause with a next step, takes that step, and expects no finding.
func TestWhy(t *testing.T) {
	sideBySide(t, long)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2})
	kubectl(t, c, "taint", "node", "agent-2", "spare=true:NoSchedule")
	t.Run("namespaces", func(t *testing.T) {
		for _, m := range slices.Concat(workloadMistakes(), storageMistakes(), networkMistakes(), siteMistakes(), extensionMistakes()) {
			t.Run(m.name, func(t *testing.T) {
				t.Parallel()
				patient{t, c, m}.treat()
			})
		}
	})
	for _, m := range nodeMistakes() {
		t.Run(m.name, func(t *testing.T) { patient{t, c, m}.treat() })
	}
}

// patient is one mistake in a cluster.
type patient struct {
	t *testing.T
	c *harness.Cluster
	mistake
}

// patience is long, because dozens of mistakes share the machine, and controllers retry after up to 30 s.
const patience = 5 * bound

func (p patient) expand(text string) string {
	return regexp.MustCompile(`\bNS\b`).ReplaceAllString(text, p.name)
}

func (p patient) await(what string, probe func(context.Context) error) {
	p.t.Helper()
	testkit.Must(p.t, harness.AwaitCommand(within(p.t, patience), what, probe))
}

func (p patient) treat() {
	p.object = p.expand(p.object)
	testkit.Must(p.t, p.c.NewNamespace(within(p.t, patience), p.name))
	p.take(p.breaks, "")
	cause := regexp.MustCompile(p.expand(p.cause))
	next := regexp.MustCompile(p.expand(p.next))
	var command string
	p.await("the cause and the next step are named", func(ctx context.Context) error {
		findings, err := p.findings(ctx)
		for _, f := range findings {
			command = f.Command
			if cause.MatchString(f.Reason()) && next.MatchString(f.Next+" $ "+f.Command) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the findings are %+v", findings))
	})
	if p.seenBy != onlyStatus {
		p.await("holt why prints the cause", func(ctx context.Context) error {
			out, err := exec.CommandContext(ctx, programs.Holt, "why", p.object, "-n", p.name, "--probe=false", "--kubeconfig", p.c.Local.Kubeconfig()).CombinedOutput()
			if err != nil || !cause.Match(out) || !strings.Contains(string(out), "\n  Next: ") {
				return errors.Join(err, fmt.Errorf("it prints %s", out))
			}
			p.t.Logf("%s", out)
			return nil
		})
	}
	p.await("holt status agrees", func(ctx context.Context) error {
		found, err := p.problems(ctx)
		agrees := func(f holtapi.Finding) bool { return p.seenBy == briefInStatus || cause.MatchString(f.Cause) }
		if p.seenBy != onlyWhy && !slices.ContainsFunc(found, agrees) {
			return errors.Join(err, fmt.Errorf("it has %+v", found))
		}
		return nil
	})
	p.awaitSite(false)

	p.take(p.mends, command)
	p.await("no finding is left", func(ctx context.Context) error {
		if findings, err := p.findings(ctx); err != nil || len(findings) > 0 {
			return errors.Join(err, fmt.Errorf("the findings are %+v", findings))
		}
		return nil
	})
	p.await("holt status has no problem left", func(ctx context.Context) error {
		if found, err := p.problems(ctx); err != nil || len(found) > 0 {
			return errors.Join(err, fmt.Errorf("it has %+v", found))
		}
		return nil
	})
	p.awaitSite(true)
}

// take applies neighbouring objects with one kubectl.
func (p patient) take(steps []string, printed string) {
	p.t.Helper()
	ctx := within(p.t, patience)
	for len(steps) > 0 {
		args := strings.Fields(p.expand(steps[0]))
		taken := 1
		var err error
		switch {
		case args[0] == "stop":
			err = p.c.Local.Stop(ctx, args[1])
		case args[0] == "start":
			err = p.c.Local.Start(ctx, args[1])
		case args[0] == "$":
			_, err = p.c.Kubectl(ctx, strings.Fields(strings.ReplaceAll(printed, "'", ""))[1:]...)
		case args[0] == "apiVersion:":
			for taken < len(steps) && strings.HasPrefix(steps[taken], "apiVersion:") {
				taken++
			}
			file := p.t.TempDir() + "/objects.yaml"
			testkit.Must(p.t, os.WriteFile(file, []byte(p.expand(strings.Join(steps[:taken], "\n---\n"))), 0o600))
			args = []string{"apply", "--server-side", "--validate=false", "-f", file}
			fallthrough
		default:
			_, err = p.c.Kubectl(ctx, append(args, "-n", p.name)...)
		}
		testkit.Must(p.t, err)
		steps = steps[taken:]
	}
}

func (p patient) findings(ctx context.Context) ([]holtapi.Finding, error) {
	if p.seenBy == onlyStatus {
		return p.problems(ctx)
	}
	kind, name, _ := strings.Cut(p.object, "/")
	var d holtapi.Diagnosis
	query := url.Values{"kind": {kind}, "namespace": {p.name}, "name": {name}}
	err := p.c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathDiagnosis, Query: query.Encode()}, &d)
	if err == nil && len(d.Findings)+len(d.Checked) == 0 {
		err = errors.New("the diagnosis does not say what it has checked")
	}
	return slices.DeleteFunc(d.Findings, aboutSlowness), err
}

// problems returns what holt status lists for the object.
func (p patient) problems(ctx context.Context) (found []holtapi.Finding, err error) {
	r, err := clusterstatus.Fetch(ctx, p.c.API)
	if err != nil {
		return nil, err
	}
	for _, problem := range r.Problems {
		if problem.Object == p.object && cmp.Or(problem.Namespace, p.name) == p.name {
			found = append(found, holtapi.Finding{Cause: problem.Reason, Command: problem.Command})
		}
	}
	return slices.DeleteFunc(found, aboutSlowness), nil
}

// aboutSlowness recognizes the warning about a slow machine, which is no part of any mistake.
func aboutSlowness(f holtapi.Finding) bool { return strings.HasPrefix(f.Command, "holt check") }

// awaitSite shows that the diagnosis of an Ingress agrees with what a visitor gets.
func (p patient) awaitSite(works bool) {
	p.t.Helper()
	if !strings.HasPrefix(p.object, "ingress/") {
		return
	}
	p.await(fmt.Sprint("the site works: ", works), func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, nodeURL(p.c.Agents()[0], 80), nil)
		testkit.Must(p.t, err)
		req.Host = p.name + ".test"
		req.SetBasicAuth("ann", "word")
		resp, err := (&http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: bound}).RoundTrip(req)
		if !works && errors.Is(err, syscall.ECONNREFUSED) { // a node without any site does not listen
			return nil
		} else if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode == http.StatusOK != works {
			return errors.New(resp.Status)
		}
		return nil
	})
}
