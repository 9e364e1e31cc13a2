package totalloss_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

func TestWhichPointANamespaceGets(t *testing.T) {
	point := func(at int, uid types.UID, claims ...catalog.PointClaim) catalog.Point {
		return catalog.Point{ID: strconv.Itoa(at), Sequence: int64(at), Taken: hour(at), Namespace: "shop", NamespaceUID: uid, Finished: true, Claims: claims}
	}
	shop := state{&corev1.Namespace{ObjectMeta: meta("", "shop")}}
	terminating := &corev1.Namespace{ObjectMeta: meta("", "shop")}
	terminating.DeletionTimestamp = &metav1.Time{Time: hour(4)}
	lacking := catalog.PointClaim{Name: "db", Missing: "the node is down"}
	backedUpAt4 := catalog.PointClaim{Name: "db", Volume: "pvc-db", Backup: "4"}
	undoneAt4 := point(3, "shop")
	undoneAt4.Undone = hour(4)
	system := &corev1.Namespace{ObjectMeta: meta("", metav1.NamespaceSystem)}
	savednamespace.AddRewind(system, savednamespace.Rewind{To: hour(2), At: hour(4)})
	rewound := state{shop[0], system}
	type points = []catalog.Point
	for _, test := range []struct {
		name   string
		state  state
		points points
		at     int
		want   string
	}{
		{"the last complete one", shop, points{point(1, "shop"), point(2, "shop"), point(3, "shop", lacking)}, 0, "point 2"},
		{"not one that a restore has undone", shop, points{point(1, "shop"), undoneAt4}, 0, "point 1"},
		{"unless the time is before that restore", shop, points{point(1, "shop"), undoneAt4}, 3, "point 3"},
		{"not one that a restore of the state has undone", rewound, points{point(1, "shop"), point(3, "shop")}, 0, "point 1"},
		{"one from after that restore", rewound, points{point(3, "shop"), point(7, "shop")}, 0, "point 7"},
		{"none", shop, nil, 0, "state "},
		{"the last in time", shop, points{point(1, "shop"), point(7, "shop")}, 6, "point 1"},
		{"one whose volume is too late", shop, points{point(1, "shop"), point(3, "shop", backedUpAt4)}, 3, "point 1"},
		{"an earlier namesake", shop, points{point(2, "earlier")}, 0, "state "},
		{"a later namesake", shop, points{point(2, "shop"), point(7, "later")}, 0, "point 7"},
		{"newer than the state", nil, points{point(7, "shop")}, 0, "point 7"},
		{"newer than the state, and incomplete", nil, points{point(7, "shop", lacking)}, 0, "left out 7"},
		{"deleted", nil, points{point(2, "shop")}, 0, "deleted 2"},
		{"being deleted", state{terminating}, points{point(2, "shop")}, 0, "deleted 2"},
	} {
		byID := map[string]catalog.Point{}
		for _, p := range test.points {
			byID[p.ID] = p
		}
		contents := catalog.NewContents(map[string]catalog.Backup{"4": backup(4, "pvc-db", "db")}, nil).WithPoints(byID, nil)
		sources := totalloss.Sources{Catalog: contents, Saved: hour(savedHour)}
		if test.at != 0 {
			sources.At = hour(test.at)
		}
		chosen := totalloss.ChoosePoints(newCluster(t, test.state).Store.View(), sources)
		last := chosen[len(chosen)-1]
		origins := map[totalloss.Origin]string{totalloss.FromPoint: "point", totalloss.FromState: "state", totalloss.Deleted: "deleted",
			totalloss.LeftOut: "left out"}
		if got := origins[last.Origin] + " " + last.Point.ID; last.Name != "shop" || got != test.want {
			t.Errorf("%s: got %q for %s, want %q", test.name, got, last.Name, test.want)
		}
	}
}

// pointOf captures the namespace default of a cluster with these objects.
func pointOf(t *testing.T, at int, objects state) holtapi.SavedNamespace {
	c := newCluster(t, objects)
	saved, err := savednamespace.Capture(c.Store.View(), c.Kinds, "default", hour(at))
	testkit.Must(t, err)
	return saved
}

func merge(t *testing.T, objects state, point holtapi.SavedNamespace) (c *ct.Cluster, undefined []string) {
	c = newCluster(t, objects)
	merger := totalloss.NewMerger(c.Kinds, c.Store.View(), hour(savedHour))
	undefined, err := merger.Add(point)
	testkit.Must(t, err)
	changes, err := merger.Changes()
	testkit.Must(t, err)
	testkit.Must(t, c.Store.Renumber(0, changes))
	return c, undefined
}

func TestAPointReplacesTheObjectsOfItsNamespace(t *testing.T) {
	job := func(name string) *batchv1.Job {
		return &batchv1.Job{ObjectMeta: meta("default", name), Status: batchv1.JobStatus{Succeeded: 1}}
	}
	binding := func(name string) *rbacv1.RoleBinding { return &rbacv1.RoleBinding{ObjectMeta: meta("default", name)} }
	newer := bound("newer", "local")
	newer.OwnerReferences = owned(running("any"), "Job", "migrate-2").OwnerReferences
	inPoint := state{job("migrate-1"), binding("revoked"), bound("older", "local"), local("older")}
	inState := state{job("migrate-2"), binding("granted"), newer, local("newer"), owned(running("web"), "ReplicaSet", "web"),
		&corev1.Secret{ObjectMeta: meta("neighbour", "other")}}

	point := pointOf(t, 2, inPoint)
	widget := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "example.com/v1", "kind": "Widget", "metadata": map[string]any{"name": "w"}}}
	point.Objects = append(point.Objects, widget)
	c, undefined := merge(t, inState, point)
	want := "jobs/migrate-1 persistentvolumeclaims/newer persistentvolumeclaims/older persistentvolumes/pvc-newer persistentvolumes/pvc-older " +
		"rolebindings/granted secrets/other"
	if got := names(c); got != want || !slices.Equal(undefined, []string{"Widget.example.com/w"}) {
		t.Errorf("with an older point, got %s without %v", got, undefined)
	}
	if got := ct.Get[*batchv1.Job](c, "migrate-1"); got.UID != "migrate-1" || got.Status.Succeeded != 1 {
		t.Errorf("the Job is %+v", got)
	}
	if owners := ct.Get[*pvc](c, "newer").OwnerReferences; len(owners) > 0 {
		t.Errorf("the newer claim would be deleted with %v", owners)
	}

	c, _ = merge(t, inState, pointOf(t, 7, inPoint))
	want = "jobs/migrate-1 persistentvolumeclaims/older persistentvolumes/pvc-newer persistentvolumes/pvc-older rolebindings/revoked secrets/other"
	if got := names(c); got != want {
		t.Errorf("with a newer point, got %s", got)
	}
}

func TestAnOlderPointBringsBackNoRevokedToken(t *testing.T) {
	token := func(name string) *corev1.Secret {
		return &corev1.Secret{ObjectMeta: meta("default", name), Type: corev1.SecretTypeServiceAccountToken}
	}
	account := func(uid types.UID) *corev1.ServiceAccount {
		return &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "ci", UID: uid}}
	}
	point := pointOf(t, 2, state{account("old"), token("leaked"), &corev1.Secret{ObjectMeta: meta("default", "password")}})
	c, _ := merge(t, state{account("new"), token("replacement")}, point)
	if got := names(c); got != "secrets/password secrets/replacement serviceaccounts/ci" {
		t.Errorf("got %s", got)
	}
	if uid := ct.Get[*corev1.ServiceAccount](c, "ci").UID; uid != "new" {
		t.Errorf("the ServiceAccount has the UID %s", uid)
	}
}

func TestTheNamespaceHasItsNewestLabels(t *testing.T) {
	for at, want := range map[int]string{2: "", 7: "point"} {
		point := pointOf(t, at, nil)
		point.Namespace.Labels = map[string]string{"from": "point"}
		c, _ := merge(t, nil, point)
		if got := ct.Get[*corev1.Namespace](c, "default").Labels["from"]; got != want {
			t.Errorf("with a point from hour %d, the label is %q", at, got)
		}
	}
}

func TestAnAdoptedVolumeDoesNotHoldUpItsNewClaim(t *testing.T) {
	adopter := bound("adopter", "local")
	adopter.Spec.VolumeName = "pvc-db"
	pv := local("db")
	pv.Spec.ClaimRef = volumeutil.Reference(adopter)
	c, _ := merge(t, state{adopter, pv}, pointOf(t, 2, state{bound("db", "local"), local("db")}))
	plan := amend(t, c, backups{backup(4, "earlier", "adopter")}, 0)
	if got := describe(plan) + " " + names(c); got != "adopter=4 db=lost persistentvolumeclaims/adopter persistentvolumeclaims/db" {
		t.Errorf("got %s", got)
	}
}

func TestServicesOfDifferentAgesShareNothing(t *testing.T) {
	service := func(namespace, address string, ports ...int32) *corev1.Service {
		s := &corev1.Service{ObjectMeta: meta(namespace, "web"), Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, ClusterIP: address,
			ClusterIPs: []string{address}, IPFamilies: []corev1.IPFamily{corev1.IPv4Protocol}, IPFamilyPolicy: new(corev1.IPFamilyPolicySingleStack)}}
		for i, port := range ports {
			s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Port: int32(80 + i), NodePort: port})
		}
		return s
	}
	c := newCluster(t, state{service("a", "10.43.0.50", 30001, 30002), service("b", "10.43.0.50", 30003), service("c", "10.43.0.51", 30001, 30003)})
	sources := totalloss.Sources{Saved: hour(savedHour), Points: map[string]time.Time{"a": hour(2), "c": hour(7)}}
	changes, moved, err := totalloss.SeparateServices(t.Context(), c.Kinds, c.Store.View(), sources, []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")})
	testkit.Must(t, err)
	testkit.Must(t, c.Store.Renumber(0, changes))
	if got := fmt.Sprint(moved); got != "[{b web [30003]} {a web [10.43.0.50 30001]}]" {
		t.Errorf("moved %s", got)
	}
	var values []string
	for o := range c.Store.View().List("services", "") {
		values = append(values, kinds.Allocated(o.Value.(*corev1.Service))...)
	}
	slices.Sort(values)
	if all := strings.Join(values, " "); len(slices.Compact(values)) != 8 || !strings.Contains(all, "30002") {
		t.Errorf("the Services have %s", all)
	}
}

func TestAHostStaysWithTheNamespaceThatHasTakenItOver(t *testing.T) {
	site := func(namespace string, created int, hosts ...string) *networkingv1.Ingress {
		in := &networkingv1.Ingress{ObjectMeta: meta(namespace, "web")}
		in.CreationTimestamp = metav1.NewTime(hour(created))
		in.Spec.IngressClassName = new(ingress.Class)
		in.Spec.TLS = []networkingv1.IngressTLS{{Hosts: hosts, SecretName: "tls"}}
		for _, host := range hosts {
			in.Spec.Rules = append(in.Spec.Rules, networkingv1.IngressRule{Host: host})
		}
		return in
	}
	class := &networkingv1.IngressClass{ObjectMeta: meta("", ingress.Class)}
	class.Spec.Controller = ingress.Controller
	old := site("old", 1, "a.test", "b.test")
	later := site("later", 3, "a.test")
	for name, test := range map[string]struct {
		saved      state
		oldPoint   int
		laterPoint int
		want       string
	}{
		"the state shows the move": {state{later}, 2, 4, "a.test released: true; later [a.test] old [b.test]"},
		"all hosts have moved": {state{site("later", 3, "a.test", "b.test")}, 2, 4,
			"a.test released: true; b.test released: true; later [a.test b.test]"},
		"only a point has it": {state{old}, 2, 7, "a.test released: false; later [a.test] old [a.test b.test]"},
		"the holder is newer": {state{old, later}, 7, 4, "later [a.test] old [a.test b.test]"},
	} {
		rival := later
		if len(test.saved) == 1 && test.saved[0].GetNamespace() == "later" {
			rival = test.saved[0].(*networkingv1.Ingress)
		}
		saved := newCluster(t, append(test.saved, class))
		c := newCluster(t, state{class, old, rival})
		points := map[string]time.Time{"old": hour(test.oldPoint), "later": hour(test.laterPoint)}
		sources := totalloss.Sources{Saved: hour(savedHour), Points: points}
		changes, conflicts, err := totalloss.SeparateHosts(c.Kinds, saved.Store.View(), c.Store.View(), sources)
		testkit.Must(t, err)
		testkit.Must(t, c.Store.Renumber(0, changes))
		var got []string
		for _, conflict := range conflicts {
			got = append(got, fmt.Sprintf("%s released: %t;", conflict.Blocked.Host, conflict.Released))
		}
		for _, in := range sitefeed.Ingresses(c.Store.View()) {
			got = append(got, fmt.Sprint(in.Namespace, " ", ingress.Hosts(in)))
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
