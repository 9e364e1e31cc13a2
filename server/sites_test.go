package server_test

import (
	"context"
	"errors"
	"net/http"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/controllers/ingress"
)

var (
	siteIngresses = networkingv1.SchemeGroupVersion.WithResource("ingresses")
	siteNodes     = corev1.SchemeGroupVersion.WithResource("nodes")
)

func allSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// joinSiteNode returns the client of a registered node n1.
func joinSiteNode(t *testing.T, c server.Config, servers []string) *client.Client {
	token, err := pki.ParseToken(readToken(t, c, "agent-token"))
	allSucceed(t, err)
	id, _, err := join.Join(t.Context(), servers, join.Applicant{Token: token, Name: "n1", Address: c.Bind.String()})
	allSucceed(t, err)
	tls, err := id.ClientTLS()
	allSucceed(t, err)
	node, err := client.New(servers, tls, "test")
	allSucceed(t, err)
	t.Cleanup(node.Close)
	allSucceed(t, node.Create(t.Context(), siteNodes, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}))
	return node
}

// openSiteFeed returns a function that waits for the next batch.
func openSiteFeed(t *testing.T, node *client.Client, digest string) func() feed.Batch {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	body, err := node.Stream(ctx, client.Request{Method: http.MethodGet, Path: feed.Path, Query: feed.DigestParameter + "=" + digest})
	allSucceed(t, err)
	batches := make(chan feed.Batch, 100)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		defer close(batches)
		defer body.Close()
		_ = feed.Read(body, func(b feed.Batch) { batches <- b })
	})
	return func() feed.Batch {
		t.Helper()
		b, ok := <-batches
		if !ok {
			t.Fatal("the feed has ended")
		}
		return b
	}
}

func TestOnlyServingNodesGetTheSecretsOfSites(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	ctx := t.Context()
	run(t, c)
	admin := api(t, c)
	node := joinSiteNode(t, c, admin.Servers())
	const label = "node-role.kubernetes.io/edge"
	settings := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: feed.SettingsNamespace, Name: feed.SettingsName},
		Data: map[string]string{"nodeSelector": label}}
	if err := admin.Create(ctx, configMaps, settings); err == nil || !strings.Contains(err.Error(), "node-selector") {
		t.Errorf("a misspelt key: %v", err)
	}
	settings.Data = map[string]string{"node-selector": label}
	allSucceed(t, admin.Create(ctx, configMaps, settings),
		admin.Create(ctx, siteIngresses, ingresstest.New("own", "default a", "tls named h", "tls later g")),
		admin.Create(ctx, siteIngresses, ingresstest.New("foreign", "class nginx", "default a", "tls foreign f")),
		admin.Create(ctx, siteIngresses, ingresstest.New("kube-system/i", "default a", "tls holt-service-account-keys e", "auth-secret: default/unnamed")))
	for _, name := range []string{"named", "foreign", "unnamed"} {
		allSucceed(t, admin.Create(ctx, secrets, ingresstest.Certificate(t, name, "h")))
	}

	next := openSiteFeed(t, node, "")
	if b := next(); len(b.Changes) > 0 {
		t.Errorf("a node outside the selector gets %d objects", len(b.Changes))
	}
	var objects feed.Objects
	// expect reads up to the next change of Secrets.
	expect := func(want ...string) (b feed.Batch) {
		t.Helper()
		for changed := false; !changed; {
			b = next()
			objects.Apply(b)
			for _, l := range b.Changes {
				changed = changed || l.Resource == "secrets"
			}
		}
		var got []string
		for _, s := range feed.List[corev1.Secret](&objects, "secrets") {
			got = append(got, s.Name)
		}
		sort.Strings(got)
		if strings.Join(got, " ") != strings.Join(want, " ") {
			t.Fatalf("the node has the Secrets %v, want %v", got, want)
		}
		return b
	}
	setLabel := func(by *client.Client, subresource, value string) error {
		return by.Patch(ctx, siteNodes, "", "n1", subresource, types.MergePatchType, []byte(`{"metadata":{"labels":{"`+label+`":`+value+`}}}`), &corev1.Node{})
	}
	for _, subresource := range []string{"", "status"} {
		if err := setLabel(node, subresource, `""`); !apierrors.IsForbidden(err) {
			t.Errorf("the node labels itself through %q: %v", subresource, err)
		}
	}
	allSucceed(t, setLabel(admin, "", `""`))
	expect("named")
	if err := node.Get(ctx, secrets, "default", "named", &corev1.Secret{}); !apierrors.IsForbidden(err) {
		t.Errorf("a get beside the feed: %v", err)
	}
	later := ingresstest.Certificate(t, "later", "g")
	allSucceed(t, admin.Create(ctx, secrets, later))
	digest := expect("later", "named").Digest
	if b := openSiteFeed(t, node, digest)(); b.Digest == digest && (b.Replace || len(b.Changes) > 0) {
		t.Error("a node gets the objects again that it has")
	}
	allSucceed(t, setLabel(admin, "", "null"))
	expect()
	allSucceed(t, setLabel(admin, "", `""`))
	expect("later", "named")
	allSucceed(t, admin.Delete(ctx, siteIngresses, "default", "own", metav1.DeleteOptions{}))
	expect()

	allSucceed(t, admin.Create(ctx, accounts, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "robot"}}))
	if code, _ := bearing(t, c, tokenFor(t, admin), http.MethodGet, feed.Path); code != http.StatusForbidden {
		t.Errorf("a service account gets %d at %s", code, feed.Path)
	}
}

func TestAdmissionOfIngresses(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	ctx := t.Context()
	run(t, c)
	admin := api(t, c)
	older := ingresstest.New("older", "Prefix old.example/ a")
	allSucceed(t, admin.Create(ctx, siteIngresses, older), admin.Create(ctx, siteIngresses, ingresstest.New("kube-public/i", "Prefix shop.example/ a")))
	for _, host := range []string{"shop.example", "*.example"} {
		older.Spec.Rules[0].Host = host
		if err := admin.Update(ctx, siteIngresses, older, ""); !apierrors.IsForbidden(err) {
			t.Errorf("an older Ingress adds %s: %v", host, err)
		}
	}
	nginx := ingress.NewClass(true)
	in := ingresstest.New("i", "default a")
	nginx.Name = "nginx"
	nginx.Spec.Controller = "k8s.io/ingress-nginx"
	allSucceed(t, admin.Create(ctx, networkingv1.SchemeGroupVersion.WithResource("ingressclasses"), nginx), admin.Create(ctx, siteIngresses, in))
	if *older.Spec.IngressClassName != "holt" || *in.Spec.IngressClassName != "nginx" {
		t.Errorf("the default classes are %s and %s", *older.Spec.IngressClassName, *in.Spec.IngressClassName)
	}
}

func TestWithoutSitesTheFeedIsEmpty(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	c.NoSites = true
	run(t, c)
	admin := api(t, c)
	class := ingress.NewClass(true)
	class.Name = "second"
	allSucceed(t, admin.Create(t.Context(), networkingv1.SchemeGroupVersion.WithResource("ingressclasses"), class),
		admin.Create(t.Context(), siteIngresses, ingresstest.New("i", "default a")))
	if b := openSiteFeed(t, joinSiteNode(t, c, admin.Servers()), "")(); !b.Replace || len(b.Changes) > 0 {
		t.Errorf("%+v", b)
	}
}
