package deploy

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

func parse(t *testing.T, text string) object {
	t.Helper()
	u := &unstructured.Unstructured{}
	testkit.Must(t, yaml.Unmarshal([]byte(text), u))
	return u
}

// shop is a project whose objects are only in memory. It has no controllers, so every plan succeeds unless the test says otherwise.
type shop struct {
	project
	t       *testing.T
	dir     string
	objects map[key]object
	// applied has what each object was last applied as, which stands in for its managed fields.
	applied map[key]object
	uids    int
	// options are used for the next Compose files.
	options compose.Options
	// isOld makes the cluster one without PlanReport.Verdicts.
	isOld bool
	// unusedPods is what a check of the sites reports.
	unusedPods []string
}

func newShop(t *testing.T) *shop {
	c := newRecord("shop", "shop")
	p := project{name: "shop", record: c, history: &history{namespace: "shop", name: c.name + ".releases"}}
	return &shop{project: p, t: t, dir: t.TempDir(), objects: map[key]object{}, applied: map[key]object{}}
}

func (s *shop) state() state { return newState(slices.Collect(maps.Values(s.objects))) }

func (s *shop) deployment(name string) object { return s.objects[key{apply.Deployment, "shop", name}] }

// compose returns the version of a Compose file, or of the named services in it.
func (s *shop) compose(text string, services ...string) *version {
	s.t.Helper()
	testkit.Must(s.t, os.WriteFile(filepath.Join(s.dir, "compose.yaml"), []byte(text), 0o600))
	o := s.options
	o.Dir = s.dir
	o.Name = "shop"
	files, err := compose.Load(s.t.Context(), o)
	testkit.Must(s.t, err)
	files.Key = []byte("key")
	selected, err := selectServices(files, services, s.state())
	testkit.Must(s.t, err)
	stages, err := files.Stages(nil)
	testkit.Must(s.t, err)
	v := &version{selection: selected, reruns: services, isNamed: true}
	v.setCompose(files, stages)
	return v
}

func (s *shop) manifests(texts ...string) *version {
	var objects []object
	for _, text := range texts {
		u := parse(s.t, text)
		u.SetNamespace("shop")
		objects = append(objects, u)
	}
	return &version{stages: [][]object{withConfiguration(objects, s.state(), s.record)}, isNamed: true}
}

func (s *shop) tryPlan(v *version) (*planner, error) {
	p := &planner{version: v, project: s.project, live: s.state(), hasVerdicts: !s.isOld}
	if err := p.draft(); err != nil {
		return nil, err
	}
	var previewed []holtapi.PlannedObject
	for _, step := range p.steps() {
		before := s.applied[keyOf(step.object)]
		if before == nil || step.applies == nil {
			continue
		}
		o := holtapi.PlannedObject{Kind: before.GetKind(), Namespace: before.GetNamespace(), Name: before.GetName(), Action: holtapi.ActionChange}
		if reflect.DeepEqual(before, step.applies) {
			o.Action = holtapi.ActionUnchanged
		} else if !reflect.DeepEqual(podTemplate(before), podTemplate(step.applies)) {
			o.Fields = []holtapi.ChangedField{{Path: "spec.template"}}
		}
		previewed = append(previewed, o)
	}
	p.settle(previewed)
	return p, nil
}

func (s *shop) plan(v *version) *planner {
	s.t.Helper()
	p, err := s.tryPlan(v)
	testkit.Must(s.t, err)
	return p
}

// fail does all writes of a version's stages, but never finishes.
func (s *shop) fail(v *version) *planner {
	s.t.Helper()
	p := s.plan(v)
	testkit.Must(s.t, p.makeCopies(func(u object) (object, error) {
		s.apply(u)
		return s.objects[keyOf(u)], nil
	}))
	s.history.begin(p)
	s.write(&p.plan)
	return p
}

// deploy carries a version out, and returns the printed plan.
func (s *shop) deploy(v *version) string {
	s.t.Helper()
	p := s.fail(v)
	for _, old := range append(p.toPrune(), s.state().goodCopies(s.record)...) {
		s.remove(old)
	}
	s.history.finish(p, s.state())

	// The next command gets the history from the cluster.
	stored, err := s.history.pack()
	testkit.Must(s.t, err)
	if stored != nil {
		s.objects[keyOf(stored)] = stored
	}
	s.reopen()
	return printed(&p.plan, v.isCompose)
}

func (s *shop) reopen() {
	s.history = &history{namespace: "shop", name: s.history.name}
	testkit.Must(s.t, s.history.read(s.state()))
}

func (s *shop) rollback(o RollbackOptions) string {
	s.t.Helper()
	v, err := s.restoredVersion(s.state(), o)
	testkit.Must(s.t, err)
	return s.deploy(v)
}

func (s *shop) write(p *plan) {
	for _, step := range p.steps() {
		for _, change := range step.before {
			s.patch(change)
		}
		for _, old := range step.removes {
			s.remove(old)
		}
		if step.applies != nil {
			s.apply(step.applies)
		}
		for _, change := range step.after {
			s.patch(change)
		}
		if step.run != nil {
			s.patch(patch{step.object, annotationPatch(map[string]any{seenClaimsAnnotation: step.run.annotation(s.state())})})
		}
	}
}

func (s *shop) apply(u object) {
	k := keyOf(u)
	stored := u.DeepCopy()
	if old := s.objects[k]; old != nil {
		stored.SetUID(old.GetUID())
		if len(old.GetAnnotations()) > 0 {
			stored.SetAnnotations(labels.Merge(old.GetAnnotations(), u.GetAnnotations()))
		}
		if hasReplicas(old) && !hasReplicas(u) {
			stored = withReplicas(stored, field[int64](old, "spec.replicas"))
		}
	} else {
		s.uids++
		stored.SetUID(types.UID(fmt.Sprint(s.uids)))
		if is(u, apply.Deployment) && !hasReplicas(u) {
			stored = withReplicas(stored, int64(1))
		}
	}
	entry := metav1.ManagedFieldsEntry{Manager: manager}
	if hasReplicas(u) {
		entry.FieldsV1 = metav1.NewFieldsV1(`{"f:spec":{"f:replicas":{}}}`)
	}
	stored.SetManagedFields([]metav1.ManagedFieldsEntry{entry})
	s.objects[k] = stored
	s.applied[k] = u.DeepCopy()
	s.record.add(u)
}

func (s *shop) remove(u object) {
	delete(s.objects, keyOf(u))
	delete(s.applied, keyOf(u))
}

func (s *shop) patch(p patch) {
	before, err := json.Marshal(s.objects[keyOf(p.target)])
	testkit.Must(s.t, err)
	change, err := json.Marshal(p.content)
	testkit.Must(s.t, err)
	after, err := jsonpatch.MergePatch(before, change)
	testkit.Must(s.t, err)
	s.objects[keyOf(p.target)] = parse(s.t, string(after))
}

// setStatus does what a controller would.
func (s *shop) setStatus(u object, status string) {
	s.objects[keyOf(u)].Object["status"] = parse(s.t, "{kind: A, status: "+status+"}").Object["status"]
}

func (s *shop) finish(service string) {
	s.setStatus(s.deployment(service), `{conditions: [{type: Finished, status: "True"}]}`)
}

// addPod gives a Deployment a running pod.
func (s *shop) addPod(service, status string) {
	owner := s.deployment(service)
	s.setStatus(owner, "{replicas: 1, updatedReplicas: 1, availableReplicas: 1}")
	pod := parse(s.t, fmt.Sprintf(`{apiVersion: v1, kind: Pod, status: {%s},
  metadata: {name: %[2]s-1, uid: %[2]s-1, namespace: shop, ownerReferences: [{uid: %q, controller: true}]}}`, status, service, owner.GetUID()))
	s.objects[keyOf(pod)] = pod
}

// variable returns what a service's container gets in a variable.
func (s *shop) variable(service, name string) string {
	for _, e := range templateOf(s.deployment(service)).Spec.Containers[0].Env {
		if e.Name == name {
			return string(s.state().storedData(s.record)("Secret", e.ValueFrom.SecretKeyRef.Name)[e.ValueFrom.SecretKeyRef.Key])
		}
	}
	return "(unset)"
}

func (s *shop) image(service string) string {
	return templateOf(s.deployment(service)).Spec.Containers[0].Image
}

func printed(p *plan, isCompose bool) string {
	var out strings.Builder
	d := &Deployed{Options: Options{Out: &out}, project: project{name: "shop"}}
	d.printPlan(p, isCompose, nil)
	return strings.Join(strings.Fields(strings.ReplaceAll(out.String(), "\n", " | ")), " ")
}

// order names the objects of a plan's steps that have an action, stage by stage.
func order(p *plan, a action) string {
	var stages []string
	for _, stage := range p.stages {
		var names []string
		for _, u := range objectsOf(stage, a) {
			names = append(names, apply.Name(u))
		}
		if names != nil {
			stages = append(stages, strings.Join(names, " "))
		}
	}
	return strings.Join(stages, ", ")
}

// expect fails unless got has each text. One that begins with "! " must be missing.
func expect(t *testing.T, got any, texts ...string) {
	t.Helper()
	for _, text := range texts {
		text, isUnwanted := strings.CutPrefix(text, "! ")
		if strings.Contains(fmt.Sprint(got), text) == isUnwanted {
			t.Errorf("%q is unwanted: %t, in: %v", text, isUnwanted, got)
		}
	}
}
