package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/cli/urls"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/terminal"
)

// Status is the state of a project. It is also the JSON output of holt project status.
type Status struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
	// LastGoodDeploy is zero if none is recorded. Unfinished is set if a later deploy is running, has failed or was interrupted.
	LastGoodDeploy time.Time       `json:"lastGoodDeploy,omitzero"`
	Unfinished     bool            `json:"unfinished"`
	Services       []ServiceStatus `json:"services"`
	Volumes        []string        `json:"volumes"`
	URLs           []string        `json:"urls"`
	// Problems are the findings of holt why that need attention.
	Problems []Problem `json:"problems"`
}

// ServiceStatus is the state of one workload.
type ServiceStatus struct {
	Name   string `json:"name"`
	Object string `json:"object"`
	// State is a level of holt status, or else stopping, stopped, finished or unknown.
	State string `json:"state"`
	// Detail says how many pods are ready.
	Detail string `json:"detail"`
	// Image is that of the old pods while only they are ready.
	Image string `json:"image"`
	// Digest is empty unless the image is pinned.
	Digest string `json:"digest,omitempty"`
}

// Problem is the main problem of one object.
type Problem struct {
	Object string `json:"object"`
	Reason string `json:"reason"`
	Next   string `json:"next"`
}

// Status examines the project.
func (d *Deployed) Status(ctx context.Context) (Status, error) {
	s := Status{Name: d.name, Namespace: d.record.namespace, Unfinished: len(d.history.Unfinished) > 0,
		Services: []ServiceStatus{}, Volumes: []string{}, URLs: []string{}, Problems: []Problem{}}
	if len(d.history.Releases) > 0 {
		s.LastGoodDeploy = d.history.Releases[0].Time
	}
	live := d.state()
	for _, note := range d.unlistedNotes(live) {
		fmt.Fprintln(d.Progress, note) // the output may be JSON
	}
	members := live.members(d.record)
	slices.SortStableFunc(members, func(a, b object) int { return strings.Compare(a.GetName(), b.GetName()) })
	isRunning := slices.ContainsFunc(members, func(u object) bool { return isStoppable(u) && !isStopped(u) })
	stopped := sets.New[string]()
	diagnoses := make([]holtapi.Diagnosis, len(members))
	for _, u := range members {
		if isRunning && isComposeService(u) && isStopped(u) {
			stopped.Insert(u.GetName())
		}
	}
	_ = together(members, func(i int, u object) error {
		if apply.PodSpec(u) != nil || isPublic(u) {
			o, _ := d.diagnose(ctx, u)
			diagnoses[i] = o.why
		}
		return nil
	})
	for i, u := range members {
		switch {
		case is(u, apply.Job) && slices.ContainsFunc(members, func(other object) bool { return isLaterRun(other, u) }):
		case apply.PodSpec(u) != nil:
			s.addService(live, u, diagnoses[i])
		case is(u, apply.Claim):
			s.Volumes = append(s.Volumes, u.GetName())
		case isNodePort(u):
			s.URLs = append(s.URLs, urls.Of(ctx, d.cluster, u)...)
		case isPublic(u):
			s.URLs = append(s.URLs, urls.Of(ctx, d.cluster, u)...)
			if servesAny(u, stopped) {
				s.Problems = append(s.Problems, Problem{Object: apply.Name(u), Reason: "a service behind it is stopped", Next: "run holt project start"})
			} else if isRunning {
				s.addProblem(u, diagnoses[i])
			}
		}
	}
	return s, ctx.Err()
}

// isLaterRun reports whether u is a newer Job of the same service.
func isLaterRun(u, job object) bool {
	return is(u, apply.Job) && serviceName(u) == serviceName(job) && u.GetCreationTimestamp().After(job.GetCreationTimestamp().Time)
}

func (s *Status) addService(live state, u object, d holtapi.Diagnosis) {
	image, digest, _ := strings.Cut(servingImage(live.workload(u)), "@")
	service := ServiceStatus{Name: serviceName(u), Object: apply.Name(u), Image: image, Digest: digest}
	switch {
	case isDone(u):
		service.State = "finished"
	case isStoppable(u) && isStopped(u) && live.remainingPod(u) != nil:
		service.State = "stopping"
	case isStoppable(u) && isStopped(u):
		service.State = "stopped"
	default:
		service.State = cmp.Or(string(d.Level), "unknown")
		service.Detail = d.State
		s.addProblem(u, d)
	}
	s.Services = append(s.Services, service)
}

// addProblem adds an object's main problem, if it has one.
func (s *Status) addProblem(live object, d holtapi.Diagnosis) {
	at := slices.IndexFunc(d.Findings, func(f holtapi.Finding) bool { return f.NeedsAttention() && (!isPublic(live) || stopsSite(f)) })
	if at < 0 {
		return
	}
	f := d.Findings[at]
	if is(live, apply.Job) && hasFailed(live) {
		f.Next = nextAfterFailedJob
	}
	s.Problems = append(s.Problems, Problem{Object: apply.Name(live), Reason: f.Reason(), Next: f.Next})
}

// servingImage returns the image of a workload's first container. While only pods of an earlier revision are ready, as after a
// failed rollout, it returns theirs.
func servingImage(w workload) string {
	container := typedPodSpec(w.live).Containers[0]
	oldReady := slices.IndexFunc(w.oldPods, podutil.Ready)
	if oldReady < 0 || slices.ContainsFunc(w.pods, podutil.Ready) {
		return container.Image
	}
	for _, old := range w.oldPods[oldReady].Spec.Containers {
		if old.Name == container.Name {
			return old.Image
		}
	}
	return container.Image
}

// Print writes the status for people.
func (s Status) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "The project %s is in the namespace %s.\n", s.Name, s.Namespace)
	if !s.LastGoodDeploy.IsZero() {
		fmt.Fprintf(w, "Its last good deploy was at %s.\n", s.LastGoodDeploy.Local().Format(time.DateTime))
	}
	if s.Unfinished {
		fmt.Fprintln(w, "Its latest deploy has failed or not finished, so its services may run different versions.")
	}
	if len(s.Services) == 0 {
		fmt.Fprintln(w, "It has no services.")
	} else {
		fmt.Fprint(w, "\nSERVICE\tSTATE\tDETAIL\tIMAGE\n")
	}
	for _, service := range s.Services {
		image := service.Image
		if service.Digest != "" {
			image = fmt.Sprintf("%s@%.19s", image, service.Digest) // the algorithm and 12 digits
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", service.Name, service.State, cmp.Or(terminal.Plain(service.Detail), "-"), terminal.Plain(image))
	}
	if len(s.Volumes) > 0 {
		fmt.Fprintf(w, "\nVolumes: %s\n", strings.Join(s.Volumes, ", "))
	}
	if len(s.URLs) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(s.URLs, "\n"))
	}
	for _, p := range s.Problems {
		fmt.Fprintf(w, "\n%s: %s\n  Next: %s\n", p.Object, terminal.Plain(p.Reason), terminal.Plain(p.Next))
	}
	return w.Flush()
}

// LogSource says where the logs of a project's services are. It has either a single workload, as KIND/NAME, or a selector.
type LogSource struct {
	Namespace, Workload, Selector string
	// Asleep has the names of the services for which the selector finds no pods until they wake.
	Asleep []string
}

// Logs finds the logs of the named services, or of all of them.
func (d *Deployed) Logs(services []string) (LogSource, error) {
	workloads, err := d.workloads(d.state(), services)
	if err != nil {
		return LogSource{}, err
	}
	if len(workloads) == 0 {
		return LogSource{}, errors.New("the project has no services: deploy it first")
	}
	source := LogSource{Namespace: workloads[0].GetNamespace()}
	if len(workloads) == 1 {
		source.Workload = apply.Name(workloads[0])
		return source, nil
	}
	for _, u := range workloads {
		if isAsleep(u) {
			source.Asleep = append(source.Asleep, serviceName(u))
		}
	}
	if len(source.Asleep) == len(workloads) {
		return source, errors.New("all these services are asleep: name one of them to read the logs of its last pods")
	}
	for _, label := range []string{compose.ServiceLabel, "app"} {
		var values []string
		for _, u := range workloads {
			value := templateOf(u).Labels[label]
			if value != "" && u.GetNamespace() == source.Namespace {
				values = append(values, value)
			}
		}
		if len(values) == len(workloads) {
			source.Selector = label + " in (" + strings.Join(values, ",") + ")"
			return source, nil
		}
	}
	return source, fmt.Errorf("only the logs of workloads in one namespace whose pods have the label %s or app can be merged: name one service",
		compose.ServiceLabel)
}
