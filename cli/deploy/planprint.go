package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
)

// line is one line of a printed plan. Its subject is a Compose service, or else an object.
type line struct {
	action  action
	subject string
	details []string
}

// printPlan prints one line for each service that changes, and whatever stands in the way. report is nil for a removal.
func (d *Deployed) printPlan(p *plan, isCompose bool, report *holtapi.PlanReport) {
	d.say("The plan for the project %s:", d.name)
	defer d.sayAll(p.notes)
	steps := slices.Concat(p.steps(), p.leftovers)
	if d.Details && report != nil {
		_ = display.Plan(d.Out, detailed(steps, *report)) // like say, it ignores a closed output
		return
	}
	lines := summarize(steps, isCompose)
	for _, l := range lines {
		d.say("%-9s %s", l.action, l)
	}
	if len(lines) == 0 {
		d.say("No service changes.")
	}
	if report != nil {
		_ = display.PlanProblems(d.Out, report)
	}
}

// String returns the line without its action.
func (l line) String() string {
	if len(l.details) == 0 {
		return l.subject
	}
	return l.subject + ": " + strings.Join(l.details, ", ")
}

// summarize folds the steps of each Compose service into one line. It leaves out the content of a Compose project, whose changes
// show in the workloads.
func summarize(steps []*step, isCompose bool) (lines []line) {
	groups := map[string][]*step{}
	var subjects []string
	for _, s := range steps {
		subject := keyOf(s.object).String()
		if isCompose && is(s.object, apply.Secret, apply.ConfigMap, apply.ReplicaSet, apply.ControllerRevision) {
			continue
		}
		if isCompose {
			subject = cmp.Or(serviceOf(s.object), subject)
		}
		if groups[subject] == nil || apply.PodSpec(s.object) != nil { // a service has the place of its workload
			subjects = append(slices.DeleteFunc(subjects, func(other string) bool { return other == subject }), subject)
		}
		groups[subject] = append(groups[subject], s)
	}
	var networks []line
	for _, subject := range subjects {
		l := lineFor(subject, groups[subject])
		switch {
		case l.action == leavesAlone:
		case isCompose && strings.HasPrefix(subject, policyKind.Kind+" "):
			networks = append(networks, l)
		default:
			lines = append(lines, l)
		}
	}
	if len(lines) == 0 { // otherwise they only follow the services that come and go
		return networks
	}
	return lines
}

func lineFor(subject string, steps []*step) line {
	main := steps[max(0, slices.IndexFunc(steps, func(s *step) bool { return apply.PodSpec(s.object) != nil }))]
	at := slices.IndexFunc(steps, func(s *step) bool { return s.action == restarts })
	if at >= 0 && main.action == leavesAlone {
		main = steps[at]
	}
	l := line{action: main.action, subject: subject}
	if main.action == changes && main.live != nil {
		l.details = differences(main.live, main.object)
	}
	if main.previous != nil {
		l.action = changes
		l.details = differences(main.previous, main.object)
	}
	for _, s := range steps {
		isSideChange := s != main && s.action != leavesAlone && (main.action == leavesAlone || main.action == changes)
		switch {
		case s.action == keeps && s != main:
		case s.reason != "" && s.action != leavesAlone:
			l.details = append(l.details, s.reason)
		case isSideChange && is(s.object, autoscalerKind):
			l.details = append(l.details, "autoscaling")
		case isSideChange && apply.PodSpec(s.object) == nil:
			l.details = append(l.details, "network")
		}
		if l.action == leavesAlone && len(l.details) > 0 {
			l.action = changes
		}
	}
	l.details = slices.Compact(l.details)
	return l
}

// differences names what differs between two versions of a workload. Either may have the API's defaults.
func differences(before, after object) []string {
	if podTemplate(before) == nil || podTemplate(after) == nil {
		return nil
	}
	old := templateOf(before)
	next := templateOf(after)
	all := workDifferences(old, next)
	if old.Annotations[podconfig.VersionAnnotation] != next.Annotations[podconfig.VersionAnnotation] {
		all = append(all, "configuration")
	}
	switch {
	case isStopped(before) && !isScaledToZero(after) && !isParked(before):
		all = append(all, "starts again")
	case hasReplicas(before) && hasReplicas(after) && field[int64](before, "spec.replicas") != field[int64](after, "spec.replicas"):
		all = append(all, "replicas")
	}
	if len(all) == 0 {
		return []string{"settings"}
	}
	return all
}

// workDifferences names the differences between two pod templates that change what their programs do.
func workDifferences(before, after *corev1.PodTemplateSpec) (all []string) {
	aspects := func(t *corev1.PodTemplateSpec) (texts [4][]string) {
		for _, c := range slices.Concat(t.Spec.InitContainers, t.Spec.Containers) {
			texts[0] = append(texts[0], c.Image)
			texts[1] = append(texts[1], fmt.Sprintf("%q %q %q", c.Command, c.Args, c.WorkingDir))
			for _, e := range c.Env {
				texts[2] = append(texts[2], e.Name, e.Value, ptr.Deref(e.ValueFrom, corev1.EnvVarSource{}).SecretKeyRef.String())
			}
			for _, m := range c.VolumeMounts {
				texts[3] = append(texts[3], m.String())
			}
		}
		storage := &corev1.Pod{Spec: corev1.PodSpec{Volumes: t.Spec.Volumes}}
		for _, resource := range []string{"secrets", "configmaps", "persistentvolumeclaims"} {
			texts[3] = append(texts[3], podrules.References(storage, resource)...)
		}
		return texts
	}
	old := aspects(before)
	next := aspects(after)
	for i, name := range []string{"image", "command", "variables", "mounts"} {
		if !slices.Equal(old[i], next[i]) {
			all = append(all, name)
		}
	}
	return all
}

// detailed returns the cluster's preview with the plan's own actions and reasons, and with its leftovers.
func detailed(steps []*step, report holtapi.PlanReport) *holtapi.PlanReport {
	previewed := byName(report.Objects)
	rejected := slices.DeleteFunc(slices.Clone(report.Objects), func(o holtapi.PlannedObject) bool { return o.Action != holtapi.ActionRefused })
	report.Objects = nil
	for _, s := range steps {
		o := previewed[keyOf(s.object).String()]
		if o.Action == holtapi.ActionRefused {
			continue
		}
		s.hidePlainValues(o.Fields)
		report.Objects = append(report.Objects, holtapi.PlannedObject{Kind: s.object.GetKind(), Namespace: s.object.GetNamespace(),
			Name: s.object.GetName(), Action: holtapi.PlanAction(s.action), Fields: o.Fields, Reason: s.reason, Warnings: o.Warnings})
	}
	report.Objects = append(report.Objects, rejected...)
	return &report
}
