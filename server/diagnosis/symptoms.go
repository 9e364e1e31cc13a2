package diagnosis

import (
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// symptoms judges an app by what happens to it, after the state of its pods has been examined. The checks for risks come
// last, because they only matter for an app that has no problem yet.
func (v visit) symptoms(app *fsm.Object) {
	v.appTraffic(app)
	v.lostPods(app)
	if !v.hasError() {
		v.owner(app.Value)
		v.autoscalers(app)
	}
	if v.hasProblem() {
		return
	}
	v.nextPod(app)
	if app.Resource != pods && !v.mayQuietly("list", v.keyOf(pods, "")) {
		return
	}
	all := apps.Pods(v.View, app)
	v.blockedDrain(all)
	v.unfencedPods(all)
	v.staleSettings(all)
	v.oversights(all)
	v.governingService(app)
	if len(v.d.Findings) == 0 {
		v.sharedNode(app, all)
	}
}

// symptom adds what users notice to the state of the examined object, as in "2/2 ready, but its requests fail".
func (v visit) symptom(text string) {
	if len(v.chain) == 0 {
		joint := ", but "
		if v.d.HasSymptom {
			joint = ", and "
		}
		v.state("%s", v.d.State+joint+text)
		v.d.HasSymptom = true
	}
}

// related runs a step that follows to an object whose problems a survey lists separately.
func (v visit) related(step func()) int {
	return v.amend(step, func(f *holtapi.Finding) bool {
		f.Related = true
		return true
	})
}

func (v visit) keyOf(resource, name string) fsm.Key {
	return fsm.Key{Resource: resource, Namespace: v.key.Namespace, Name: name}
}

// mayQuietly is like may, but does not record a denial. Use it where the question itself would reveal something.
func (v visit) mayQuietly(verb string, key fsm.Key) bool { return v.May == nil || v.May(verb, key) }

// Symptom returns the state of a diagnosis if it adds something to the findings. That is so for a workload, as in "1/2 ready",
// but for a pod or a Job only if the state mentions its traffic.
func Symptom(d *holtapi.Diagnosis, o *fsm.Object) string {
	isWorkload := apps.ID(o.Key) != "" && o.Resource != pods && o.Resource != jobs
	if isWorkload || d.HasSymptom {
		return d.State
	}
	return ""
}
