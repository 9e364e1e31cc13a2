package server_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
)

func TestANewClusterKeepsNoExternalHosts(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	ctx := t.Context()
	run(t, c)
	admin := api(t, c)
	allSucceed(t, admin.Create(ctx, siteIngresses, ingresstest.New("i", "Prefix h/ a", "auth-url: http://sso.lan/")))
	next := openSiteFeed(t, joinSiteNode(t, c, admin.Servers()), "")
	var objects feed.Objects
	for record := new(external.Record); len(record.Servers) == 0; {
		objects.Apply(next())
		record, _ = external.ParseRecord(feed.Get[corev1.ConfigMap](&objects, "configmaps", external.RecordNamespace, external.RecordName))
		if record == nil || len(record.Kept) > 0 || len(record.Servers) > 0 && record.Servers[0] != c.Bind {
			t.Fatalf("nodes get the record %+v", record)
		}
	}
	err := admin.Delete(ctx, configMaps, external.RecordNamespace, external.RecordName, metav1.DeleteOptions{})
	if !apierrors.IsForbidden(err) {
		t.Errorf("the deletion of the record: %v", err)
	}
	for patch, want := range map[string]string{`{"data":{"kept":"nas.lan"}}`: "HOST:PORT", `{"immutable":true}`: "immutable"} {
		err := admin.Patch(ctx, configMaps, external.RecordNamespace, external.RecordName, "", types.MergePatchType, []byte(patch), &corev1.ConfigMap{})
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", patch, err)
		}
	}
}
