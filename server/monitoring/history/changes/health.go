package changes

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

const (
	maxFaults = 2000
	// After checking all apps, the recorder waits before it checks again. The delay grows with the size of the cluster and
	// with the duration of the check.
	minCheckDelay       = 500 * time.Millisecond
	checkDelayPerObject = 100 * time.Microsecond
	checkDelayFactor    = 10
)

// faults has the apps and nodes whose last record is Unhealthy.
type faults map[subject]holtapi.ChangeSeverity

// subject is an app or a node. uid is that of the app's namespace.
type subject struct{ uid, app, node string }

func subjectOf(s stream, r *record) subject {
	if r.App != "" {
		return subject{uid: s.UID, app: r.App}
	}
	return subject{node: r.Name}
}

func (f faults) note(s stream, r *record) {
	key := subjectOf(s, r)
	if r.Type == holtapi.ChangeHealthy {
		delete(f, key)
	} else if r.Type == holtapi.ChangeUnhealthy && f.hasRoom(key) {
		f[subject{key.uid, strings.Clone(key.app), strings.Clone(key.node)}] = holtapi.ChangeSeverity(strings.Clone(string(r.Severity)))
	}
}

func (f faults) hasRoom(key subject) bool { return len(f) < maxFaults || f[key] != "" }

func (f faults) replay(s stream, lines string) {
	var r record
	for line := range strings.Lines(lines) {
		r.parse(line)
		f.note(s, &r)
	}
}

// checkHealth compares the health of all apps and nodes with their last records, which also corrects it after a gap.
func (b *batch) checkHealth() {
	began := time.Now()
	b.checkDue = time.Time{}
	for key := range b.journal.faults {
		b.closeIfGone(key)
	}
	for o := range b.view.List(nodes, "") {
		b.nodeHealth(o)
	}
	for _, k := range holtapi.AppKinds {
		for o := range b.view.List(k.Resource, "") {
			if apps.Is(o) {
				b.appHealth(o)
			}
		}
	}
	b.checkAllowed = began.Add(max(minCheckDelay, checkDelayPerObject*time.Duration(b.view.Len()), checkDelayFactor*time.Since(began)))
}

// appHealth leaves an app's record alone while it is progressing, because the app may still fail.
func (b *batch) appHealth(o *fsm.Object) {
	status := apps.StatusOf(b.view, o, b.now)
	b.checkDue = apps.Earlier(b.checkDue, status.Recheck)
	severity := map[apps.Health]holtapi.ChangeSeverity{apps.Degraded: holtapi.ChangeWarning, apps.Down: holtapi.ChangeError}[status.Health]
	if status.Health == apps.Progressing || !b.healthChanged(o, severity) {
		return
	}
	r := b.healthRecord(o, severity, string(status.Health))
	isJob := o.Resource == "jobs.batch" || o.Resource == "cronjobs.batch"
	if isJob && status.Health.Faulty() {
		r.Summary = string(holtapi.LevelFailed)
	} else if !isJob && status.Desired > 0 {
		r.Summary += fmt.Sprintf(": %d of %d ready", status.Ready, status.Desired)
	}
	for _, pod := range apps.Pods(b.view, o) {
		revision, _ := strconv.ParseUint(pod.ResourceVersion, 10, 64) // the store sets it
		r.revision = max(r.revision, revision)
	}
	b.add(b.streamOf(o, failures), &r)
}

func (b *batch) nodeHealth(o *fsm.Object) {
	node := o.Value.(*corev1.Node)
	ready := podrules.NodeReadyCondition(node)
	severity := holtapi.ChangeSeverity("")
	summary := "ready"
	switch joined := node.CreationTimestamp.Add(setupTime); {
	case ready == nil:
		return
	case ready.Status == corev1.ConditionUnknown:
		severity = holtapi.ChangeError
		summary = "lost"
	case ready.Status == corev1.ConditionFalse && b.now.Before(joined):
		b.checkDue = apps.Earlier(b.checkDue, joined)
		return
	case ready.Status == corev1.ConditionFalse:
		severity = holtapi.ChangeWarning
		summary = "not ready: " + ready.Message
	}
	if b.healthChanged(o, severity) {
		r := b.healthRecord(o, severity, summary)
		r.Time = ready.LastTransitionTime.Time
		b.add(b.streamOf(o, failures), &r)
	}
}

// healthChanged reports whether the severity differs from the object's last record, and can be recorded now.
func (b *batch) healthChanged(o *fsm.Object, severity holtapi.ChangeSeverity) bool {
	s := b.streamOf(o, failures)
	key := subjectOf(s, &record{Change: holtapi.Change{App: apps.ID(o.Key), Name: o.Name}})
	if b.journal.faults[key] == severity {
		return false
	}
	if b.journal.faults.hasRoom(key) && b.budget.take(s, recordCost) {
		return true
	}
	b.skipped[s] = reasonStorm
	b.checkDue = apps.Earlier(b.checkDue, b.budget.ends)
	return false
}

func (b *batch) healthRecord(o *fsm.Object, severity holtapi.ChangeSeverity, summary string) record {
	r := record{part: string(severity), Change: holtapi.Change{Type: holtapi.ChangeUnhealthy, Severity: severity, Summary: summary}}
	if severity == "" {
		r.Type = holtapi.ChangeHealthy
	}
	b.identify(&r, o)
	return r
}

// closeIfGone records the end of a fault if its machine or app has been deleted.
func (b *batch) closeIfGone(of subject) {
	key := fsm.Key{Resource: nodes, Name: of.node}
	kind := "node"
	if app, ok := apps.Parse(of.app); ok {
		key = app
		kind = strings.Split(of.app, "/")[1]
	}
	uid, _ := namespaceUID(b.view, key.Namespace)
	_, isServer := b.servers[of.node]
	o, exists := b.view.Get(key)
	sameObject := exists && uid == of.uid && b.appOf(o) == of.app
	if isServer || sameObject {
		return
	}
	b.add(stream{key.Namespace, of.uid, failures}, &record{revision: b.view.Revision(), part: of.app + of.node,
		Change: holtapi.Change{Type: holtapi.ChangeHealthy,
			Resource: key.Resource, Kind: kind, Namespace: key.Namespace, Name: key.Name, App: of.app, Node: of.node, Summary: "no longer exists"}})
}
