package namespace

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/restorejournal"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

const shop = `
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-db-0}, spec: {volumeName: pv-1, storageClassName: local}}
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {replicas: 1, volumeClaimTemplates: [{metadata: {name: data}}]}}
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2, template: {spec: {containers: [{image: holt.local/shop/web:1,
  ports: [{hostPort: 80}]}], volumes: [{name: files, hostPath: {path: /srv}}]}}}}
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, clusterIP: 10.0.0.9, selector: {a: b}, ports: [{nodePort: 30001}]}}
{apiVersion: v1, kind: Endpoints, metadata: {name: web}}
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: ExternalName, externalName: db-vip.shop.svc.cluster.local}}
{apiVersion: v1, kind: Secret, metadata: {name: password}}
{apiVersion: v1, kind: ResourceQuota, metadata: {name: quota}}
{apiVersion: v1, kind: Pod, metadata: {name: once}, status: {phase: Succeeded}}
{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {selector: {}}, status: {conditions: [{type: Complete, status: "True"}]}}
{apiVersion: batch/v1, kind: Job, metadata: {name: mail-1, ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: mail, controller: true}]}}
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web}, spec: {rules: [{host: shop.example.com}]}}
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: own}, subjects: [{kind: ServiceAccount, name: a, namespace: shop}]}
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: bob}, subjects: [{kind: User, name: bob}]}
{apiVersion: example.com/v1, kind: Bucket, metadata: {name: files}}`

// parse reads objects in flow style, each of which begins a line.
func parse(t *testing.T, text string) (all []object) {
	for _, part := range strings.Split(text, "\n{")[1:] {
		data, err := yaml.YAMLToJSON([]byte("{" + part))
		testkit.Must(t, err)
		u := &unstructured.Unstructured{}
		testkit.Must(t, u.UnmarshalJSON(data))
		u.SetUID(types.UID(apply.Name(u)))
		if u.GetNamespace() == "" {
			u.SetNamespace("shop")
		}
		all = append(all, u)
	}
	return all
}

type fixture struct {
	t       *testing.T
	source  *source
	survey  *survey
	options Restore
}

// newFixture describes an administrator's restore of the deleted shop from a point.
func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, options: Restore{Namespace: "shop"}}
	f.source = &source{point: &holtapi.RecoveryPoint{ID: "p1", Claims: []holtapi.PointClaim{{Name: "data-db-0", Backup: &holtapi.VolumeBackup{ID: "b1"}}}}}
	f.source.saved.Objects = parse(t, shop)
	pv := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv-1",
		Annotations: map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "n1"}}}
	pv.Spec.Local = &corev1.LocalVolumeSource{}
	f.source.saved.Volumes = []corev1.PersistentVolume{pv}
	f.survey = &survey{isAdmin: true, resources: map[schema.GroupVersionKind]schema.GroupVersionResource{}}
	for _, u := range f.source.saved.Objects {
		f.survey.resources[u.GroupVersionKind()] = schema.GroupVersionResource{}
	}
	return f
}

func (f *fixture) plan() *plan {
	p, err := makePlan(f.source, f.survey, f.options)
	testkit.Must(f.t, err)
	return p
}

// want checks the printed plan.
func (f *fixture) want(texts ...string) {
	f.t.Helper()
	var out strings.Builder
	testkit.Must(f.t, f.plan().print(&out, time.Now()))
	wantTexts(f.t, strings.Join(strings.Fields(out.String()), " "), texts...)
}

// wantObject checks the JSON of an object that the plan writes.
func (f *fixture) wantObject(name string, texts ...string) {
	f.t.Helper()
	steps := f.plan().steps
	at := slices.IndexFunc(steps, func(s *step) bool { return apply.Name(s.desired) == name })
	if at < 0 {
		f.t.Fatalf("the plan does not write %s", name)
	}
	data, err := json.Marshal(steps[at].desired)
	testkit.Must(f.t, err)
	wantTexts(f.t, string(data), texts...)
}

// wantTexts fails unless got has each text, and lacks each that begins with an exclamation mark.
func wantTexts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		part, isUnwanted := strings.CutPrefix(text, "!")
		if strings.Contains(got, part) == isUnwanted {
			t.Errorf("want %q in: %s", text, got)
		}
	}
}

func TestThePlanForADeletedNamespace(t *testing.T) {
	f := newFixture(t)
	f.want("create bucket/files, deployment/web, ingress/web, job/migrate, resourcequota/quota, rolebinding/own, secret/password, service/db, "+
		"service/web, statefulset/db Volumes: data-db-0: backup b1", "pod/once because it had finished", "job/mail-1 because it may have finished",
		"rolebinding/bob because it grants access", "!endpoints")
	f.wantObject("job/migrate", "holt.dev/restored-status", "!selector", "!uid")
	f.wantObject("service/web", "10.0.0.9", "30001")

	f.survey.sites = parse(t, "\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: new}, spec: {rules: [{host: shop.example.com}]}}")
	delete(f.survey.resources, schema.GroupVersionKind{Group: "example.com", Version: "v1", Kind: "Bucket"})
	f.want("ingress/web because the namespace new now uses the host shop.example.com", "no CRD for Bucket in example.com/v1")
	f.options.ClaimHosts = true
	f.options.RoleBindings = true
	f.want("ingress/web, job/migrate, resourcequota/quota, rolebinding/bob")
}

func TestWhatIsLeftOutCanBeAddedWithoutAnotherRestore(t *testing.T) {
	f := newFixture(t)
	f.source.point = nil
	f.source.trashed = &holtapi.TrashedNamespace{UID: "old"}
	f.survey.sites = parse(t, "\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: new}, spec: {rules: [{host: shop.example.com}]}}")
	const command = "holt namespace restore shop --uid old --into-existing --only-missing"
	f.want(command+" --claim-hosts", command+" --role-bindings", "!pass --")

	f.options = Restore{Namespace: "shop", OnlyMissing: true, ClaimHosts: true, RoleBindings: true}
	f.survey.namespace = &corev1.Namespace{}
	f.survey.objects = parse(t, `
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {replicas: 3}}
{apiVersion: v1, kind: Secret, metadata: {name: password}, data: {changed: ""}}
{apiVersion: v1, kind: Secret, metadata: {name: newer}}
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: bob}, subjects: [{kind: User, name: eve}]}`)
	f.want("create bucket/files, ingress/web, resourcequota/quota, rolebinding/own, service/db, service/web change rolebinding/bob keep 2 unchanged",
		"persistentvolumeclaim/data-db-0, pod/once because workloads and PVCs", "!delete", "!restart", "!Volumes:")
	f.wantObject("rolebinding/bob", `"name":"eve"`, `{"kind":"User","name":"bob"}`)
}

func TestAClaimGetsTheBestDataThatIsLeft(t *testing.T) {
	f := newFixture(t)
	f.source.point = nil
	f.source.trashed = &holtapi.TrashedNamespace{}
	f.want("data-db-0: EMPTY", "kubectl annotate pvc data-db-0", "kubectl patch statefulset/db", "!kubectl patch deployment/web")
	f.wantObject("statefulset/db", `"replicas":0`)
	f.options.EmptyVolumes = true
	f.want("data-db-0: EMPTY", "!kubectl")

	f.survey.backups = map[string]holtapi.VolumeBackup{"pv-1": {ID: "b0"}}
	f.want("data-db-0: backup b0")
	if !f.plan().claims[0].isOlder {
		t.Error("a migration would not run again on data that is older than its Job")
	}
	f.survey.backups = map[string]holtapi.VolumeBackup{"pv-1": {ID: "b0", Dump: true}}
	f.want("data-db-0: EMPTY", "holt volume dump data-db-0 -n shop --backup b0")

	f.survey.backups = nil
	f.survey.adoptable = sets.New("pv-1")
	f.want("data-db-0: its old volume pv-1")
}

func TestThePlanMentionsDataThatIsNewerThanThePoint(t *testing.T) {
	f := newFixture(t)
	f.want("!holt volume adopt")
	f.survey.trashed = sets.New("pv-1")
	f.want("data-db-0: backup b1", "holt volume adopt pv-1 data-db-0 -n shop --replace")
}

func TestATakeoverNamesThePointFromBeforeTheUnfinishedRestore(t *testing.T) {
	f := newFixture(t)
	f.survey.namespace = &corev1.Namespace{}
	for undo, want := range map[string]string{"12ab": "The recovery point 12ab has the state from before", "x; reboot": "CANNOT be undone"} {
		for _, stage := range []restorejournal.Stage{restorejournal.Volumes, restorejournal.Workloads} {
			ofUser := journalMap("shop")
			annotate(ofUser, restorejournal.Annotation, restorejournal.Journal{ID: "1", Stage: stage, From: "shop", Point: "34cd", Undo: undo}.Encode())
			f.survey.objects = []object{ofUser}
			f.want(want, "going back to the recovery point 34cd", "!a new recovery point", "!reboot")
		}
	}
}

func TestGoingBackDeletesOnlyWhatItMay(t *testing.T) {
	f := newFixture(t)
	f.survey.isAdmin = false
	f.survey.namespace = &corev1.Namespace{}
	f.survey.objects = parse(t, strings.Replace(shop, "web:1", "web:2", 1)+`
{apiVersion: batch/v1, kind: Job, metadata: {name: migrate-2}}
{apiVersion: v1, kind: ConfigMap, metadata: {name: kube-root-ca.crt}}
{apiVersion: v1, kind: LimitRange, metadata: {name: limits}}
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: newer}}
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: eve}, subjects: [{kind: User, name: eve}]}`)
	f.want("change deployment/web restart job/migrate, statefulset/db delete job/mail-1, job/migrate-2 keep", "REPLACES its present data",
		"limitrange/limits, resourcequota/quota because only a cluster administrator", "persistentvolumeclaim/newer because it is newer",
		"rolebinding/eve because it is newer")
	f.options.DeleteNewerClaims = true
	f.want("job/migrate-2, persistentvolumeclaim/newer keep")
	f.survey.resumed = &journal{Journal: restorejournal.Journal{Stage: restorejournal.Workloads}}
	f.want("data-db-0: done", "!delete job")
}

func TestACopySharesNothingWithTheOriginal(t *testing.T) {
	f := newFixture(t)
	f.options.Into = "staging"
	f.want("bucket/files because its operator", "ingress/web because a copy shares no host", "these Secrets", ": password.",
		"kubectl patch deployment/web -n staging")
	f.wantObject("deployment/web", `"replicas":0`, "holt.local/staging/web:1", "emptyDir", "!hostPath", "!hostPort", "!shop")
	f.wantObject("service/web", `"ClusterIP"`, "!10.0.0.9", "!30001")
	f.wantObject("service/db", "db-vip.staging.svc")
	f.wantObject("rolebinding/own", "!shop")
	if claim := f.plan().claims[0].desired; claim.Spec.VolumeName != "" || claim.Namespace != "staging" {
		t.Errorf("the copy's claim is %+v", claim)
	}
}

func TestHelmCannotReachTheOriginalThroughACopy(t *testing.T) {
	manifest := "---\n# Source: a\napiVersion: v1\nkind: Secret\nmetadata:\n  namespace: \"shop\"\n  name: shop\n" +
		"---\n# Source: b\napiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\n" +
		"---\r\napiVersion: v1\r\nkind: Secret\r\nmetadata:\r\n  name: windows\r\n  namespace: shop\r\n" +
		"---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web}}\n" +
		"---\n{apiVersion: v1, kind: Secret, metadata: {name: flow, namespace: shop}}\n" +
		"---\napiVersion: v1\nkind: Secret\nmetadata:\n  name: commented\n  namespace: shop # a comment\n" +
		"---\n" + `{"apiVersion": "v1", "kind": "List", "items": [` +
		`{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "listed", "namespace": "shop"}}, ` +
		`{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "foreign", "namespace": "other"}}]}`
	var packed bytes.Buffer
	writer := gzip.NewWriter(&packed)
	fmt.Fprintf(writer, `{"name": "shop", "namespace": "shop", "manifest": %q}`, manifest)
	testkit.Must(t, writer.Close())
	f := newFixture(t)
	f.options.Into = "staging"

	edited, err := newCopier(f.plan()).editHelmRelease(base64.StdEncoding.AppendEncode(nil, packed.Bytes()))
	testkit.Must(t, err)
	reader, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(edited)))
	testkit.Must(t, err)
	release, err := io.ReadAll(reader)
	testkit.Must(t, err)
	wantTexts(t, string(release), `"name":"shop"`, `"namespace":"staging"`, "# Source: a", "!ClusterRole", "!foreign", "!Ingress", "!namespace: shop")
	for _, name := range []string{"shop", "windows", "flow", "commented", "listed"} {
		wantTexts(t, string(release), "name: "+name+`\n  namespace: staging`)
	}
}

func TestChoosingTheSource(t *testing.T) {
	hour := func(n int64) time.Time { return time.Unix(3600*n, 0) }
	all := offers{
		points: []holtapi.RecoveryPoint{
			{ID: "incomplete", Taken: hour(6)},
			{ID: "undo", Taken: hour(5), Complete: true, Reason: holtapi.ReasonRestore},
			{ID: "undone", Taken: hour(5), Complete: true, Undone: hour(6)},
			{ID: "own", Taken: hour(4), Complete: true},
			{ID: "earlier", Taken: hour(1), Complete: true, Foreign: true, NamespaceUID: "old"},
		},
		trashed: []holtapi.TrashedNamespace{{UID: "old", Deleted: hour(2)}},
	}
	const rejected = "is not the one that was saved"
	for _, test := range []struct {
		options Restore
		resumed *journal
		exists  bool
		want    string
	}{
		{want: "uid=old"},
		{options: Restore{At: hour(3)}, want: "point=earlier"},
		{exists: true, want: "point=own"},
		{exists: true, options: Restore{At: hour(5)}, want: "point=undo"},
		{exists: true, options: Restore{At: hour(3)}, want: rejected},
		{exists: true, options: Restore{Point: "earlier"}, want: rejected},
		{exists: true, options: Restore{Trashed: "old"}, want: rejected},
		{exists: true, options: Restore{Namespace: "shop", Trashed: "old"}, want: "delete it and then run: holt namespace restore shop --uid old"},
		{exists: true, options: Restore{IntoExisting: true}, want: "uid=old"},
		{exists: true, resumed: &journal{Journal: restorejournal.Journal{Trashed: "old"}, isTrusted: true}, want: "uid=old"},
		{exists: true, resumed: &journal{Journal: restorejournal.Journal{Point: "earlier"}}, want: rejected},
	} {
		s, err := all.choose(test.options, test.resumed, test.exists)
		got := fmt.Sprint(err)
		if err == nil {
			got = s.query("shop").Encode()
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
