package overview

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Path is the route of the report.
const Path = "/holt/v1/overview"

const (
	// maxProblems bounds the listed problems of one area and severity.
	maxProblems = 50
	maxReason   = diagnosis.MaxText
	// connectTimeout bounds the connections of one area, to webhooks or to pods.
	connectTimeout = 3 * time.Second
)

// Severity is Error if something does not work, and Warning if it is at risk or in progress.
type Severity = diagnosis.Severity

// The severities, which sort by their names.
const (
	Error   = diagnosis.Error
	Warning = diagnosis.Warning
)

// Report is the state of a cluster as one server sees it.
type Report struct {
	Server string    `json:"server"`
	Time   time.Time `json:"time"`
	// Leader is empty if the server knows no leader. The objects may be out of date then.
	Leader string `json:"leader"`
	// Errors and Warnings count all problems, also the unlisted ones.
	Errors   int       `json:"errors"`
	Warnings int       `json:"warnings"`
	Problems []Problem `json:"problems"`

	Servers       []Server `json:"servers"`
	Nodes         Count    `json:"nodes"`
	Pods          Count    `json:"pods"`
	Workloads     Count    `json:"workloads"`
	LoadBalancers Count    `json:"loadBalancers"`
	Sites         Count    `json:"sites"`
	Certificates  Count    `json:"certificates"`
	Volumes       Volumes  `json:"volumes,omitzero"`
	// Extensions counts webhooks, and APIServices of other servers.
	Extensions Count `json:"extensions"`
	// Requested is the percentage of the ready nodes' cpu, memory and pods that pods request.
	Requested map[string]int `json:"requested"`
	// NextExpiry is the earliest end of a valid certificate.
	NextExpiry time.Time `json:"nextExpiry,omitzero"`
	LastBackup time.Time `json:"lastBackup,omitzero"`
	// NodeVersions counts the nodes by their version.
	NodeVersions map[string]int `json:"nodeVersions"`

	listed map[Severity]int // in the area that is being checked
}

// Count says how many objects are healthy.
type Count struct {
	Healthy int `json:"healthy"`
	Total   int `json:"total"`
}

func (c *Count) add(healthy bool) {
	c.Total++
	if healthy {
		c.Healthy++
	}
}

// Problem is one thing that needs attention.
type Problem struct {
	Severity  Severity `json:"severity"`
	Object    string   `json:"object"` // kind/name
	Namespace string   `json:"namespace,omitempty"`
	Reason    string   `json:"reason"`
	// Command helps to understand or to mend the problem.
	Command string `json:"command"`

	position int  // among the problems of its area and severity
	separate bool // see Remaining
}

// Input is what a report is made from.
type Input struct {
	Server, Leader string
	Servers        []Server
	View           fsm.View
	// Starting means that the server has not caught up since it started. View is then empty, or as old as the last snapshot.
	Starting bool
	// Sites select the objects that sites use.
	Sites     []sitefeed.Source
	Diagnoses diagnosis.Config
	Webhooks  Webhooks
	Now       time.Time

	ctx      context.Context // of the area that is being checked
	examiner *diagnosis.Examiner
}

// Build makes the report. Errors come first. The areas take turns, so that many problems of one area hide no other area.
func Build(ctx context.Context, in Input) *Report {
	in.examiner = &diagnosis.Examiner{Config: in.Diagnoses, View: in.View, Now: in.Now, Survey: true}
	r := &Report{Server: in.Server, Time: in.Now, Leader: in.Leader, Servers: in.Servers, Problems: []Problem{},
		Requested: map[string]int{}, NodeVersions: map[string]int{}}
	checks := []func(*Report, Input){separately(checkServers), checkNodes, checkPodRanges, checkWebhooks, checkAPIServices,
		checkNamespaces, checkWorkloads, checkClaims, checkLoadBalancers, checkSites, checkKeptHosts, checkCertificates,
		separately(checkBackups), checkKeys, checkDeletions}
	if in.Starting {
		checks = []func(*Report, Input){separately(checkServers), reportUnchecked, separately(checkBackups)}
	}
	for _, check := range checks {
		r.listed = map[Severity]int{}
		var cancel context.CancelFunc
		in.ctx, cancel = context.WithTimeout(ctx, connectTimeout)
		check(r, in)
		cancel()
	}
	slices.SortStableFunc(r.Problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), a.position-b.position)
	})
	return r
}

// reportUnchecked stands in for the checks of objects on a starting server. It is an error, so that no script takes the report for
// that of a healthy cluster.
func reportUnchecked(r *Report, in Input) {
	r.add(Error, "", "cluster", "nodes and workloads were not checked, because "+in.Server+" has not caught up since it started",
		"holt member list")
}

// Remaining returns the listed problems that only Build finds. The other problems come from package diagnosis,
// CheckCertificate and ServerProblems, which a caller can repeat more often.
func (r *Report) Remaining() []Problem {
	return slices.DeleteFunc(slices.Clone(r.Problems), func(p Problem) bool { return p.separate })
}

// add notes a problem. It appends the namespace to the command.
func (r *Report) add(s Severity, namespace, object, reason, command string) {
	r.addProblem(Problem{Severity: s, Object: object, Namespace: namespace, Reason: reason, Command: inNamespace(command, namespace)})
}

func inNamespace(command, namespace string) string {
	if namespace == "" {
		return command
	}
	return command + " -n " + namespace
}

func (r *Report) addProblem(p Problem) {
	if p.Severity == Error {
		r.Errors++
	} else {
		r.Warnings++
	}
	r.listed[p.Severity]++
	if r.listed[p.Severity] <= maxProblems {
		p.Reason = diagnosis.OneLine(p.Reason, maxReason)
		p.position = r.listed[p.Severity]
		r.Problems = append(r.Problems, p)
	}
}

// examine lists an object's first finding. It reports whether the object has no finding.
func (r *Report) examine(in Input, o *fsm.Object, withState bool) bool {
	return len(r.examined(in, o, withState).Findings) == 0
}

// examined lists an object's first finding, and returns its diagnosis.
func (r *Report) examined(in Input, o *fsm.Object, withState bool) diagnosis.Diagnosis {
	d := in.examiner.Examine(in.ctx, o)
	if len(d.Findings) == 0 {
		return d
	}
	reason := d.Findings[0].Reason()
	if withState && !strings.HasPrefix(reason, d.State) {
		reason = joined(d.State, reason)
	}
	r.addFinding(d, d.Findings[0], reason)
	return d
}

func (r *Report) addFinding(d diagnosis.Diagnosis, f diagnosis.Finding, reason string) {
	r.addProblem(Problem{Severity: f.Severity, Object: d.Object, Namespace: d.Namespace, Reason: reason,
		Command: d.CommandFor(f), separate: true})
}

// objects yields a resource's objects that are not being deleted.
func objects(v fsm.View, resource string) iter.Seq[*fsm.Object] {
	return func(yield func(*fsm.Object) bool) {
		for o := range v.List(resource, "") {
			if o.Value.GetDeletionTimestamp() == nil && !yield(o) {
				return
			}
		}
	}
}

// list yields a resource's objects that are not being deleted.
func list[T fsm.Value](v fsm.View, resource string) iter.Seq[T] {
	return func(yield func(T) bool) {
		for o := range v.List(resource, "") {
			if obj, ok := o.Value.(T); ok && obj.GetDeletionTimestamp() == nil && !yield(obj) {
				return
			}
		}
	}
}

// get returns an object, or nil.
func get[T fsm.Value](v fsm.View, resource, namespace, name string) (obj T) {
	if o, ok := v.Get(fsm.Key{Resource: resource, Namespace: namespace, Name: name}); ok {
		obj, _ = o.Value.(T)
	}
	return obj
}

// joined joins the parts that are not empty by colons.
func joined(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), ": ")
}
