package server_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup"
)

const metricsPath = "/apis/metrics.k8s.io/v1beta1"

// metricsServer starts an API server that trusts only the published CA of the front proxy, and returns its port.
func metricsServer(t *testing.T, cl *client.Client) int32 {
	var trust corev1.ConfigMap
	eventually(t, func() bool {
		return cl.Get(t.Context(), configMaps, "kube-system", "extension-apiserver-authentication", &trust) == nil
	})
	ca := trust.Data["requestheader-client-ca-file"]
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(ca)) || ca == trust.Data["client-ca-file"] {
		t.Fatalf("the front proxy has no CA of its own: %v", trust.Data)
	}
	var deleted atomic.Bool
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case metricsPath:
			fmt.Fprintf(w, `{"resources": [{"name": "racks", "kind": "Rack", "namespaced": true, "verbs": ["list", "delete"]}], "user": %q}`,
				r.Header.Get("X-Remote-User"))
		case "/openapi/v3" + metricsPath:
			fmt.Fprint(w, `{"openapi": "3.0.0", "info": {"title": "racks"}}`)
		case metricsPath + "/racks":
			body, _ := io.ReadAll(r.Body)
			w.Write(body)
		case metricsPath + "/namespaces/hall/racks":
			fmt.Fprint(w, map[bool]string{false: `{"items": [{"metadata": {"name": "r1"}}]}`, true: `{}`}[deleted.Load()])
		case metricsPath + "/namespaces/hall/racks/r1":
			deleted.Store(r.Method == http.MethodDelete)
		case metricsPath + "/racks/moved":
			http.Redirect(w, r, "/version", http.StatusFound)
		case metricsPath + "/racks/hanging":
			<-r.Context().Done()
			panic(http.ErrAbortHandler) // returning sends a 200, which the proxy may still read while it closes the connection
		default:
			fmt.Fprint(w, "garbage")
		}
	}))
	s.TLS = &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots}
	s.StartTLS()
	t.Cleanup(s.Close)
	return int32(s.Listener.Addr().(*net.TCPAddr).Port)
}

func TestAPIServiceReplacesBuiltinMetrics(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	cl := api(t, c)
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	shows := func(path, text string) {
		t.Helper()
		eventually(t, func() bool {
			body, _ := cl.Fetch(ctx, path)
			return strings.Contains(string(body), text)
		})
	}
	port := metricsServer(t, cl)
	apiServices := apiregistrationv1.SchemeGroupVersion.WithResource("apiservices")
	register := func(group, version string) string {
		s := &apiregistrationv1.APIService{ObjectMeta: metav1.ObjectMeta{Name: version + "." + group}, Spec: apiregistrationv1.APIServiceSpec{
			Group: group, Version: version, GroupPriorityMinimum: 100, VersionPriority: 100, InsecureSkipTLSVerify: true,
			Service: &apiregistrationv1.ServiceReference{Namespace: "default", Name: "metrics", Port: &port}}}
		must(cl.Create(ctx, apiServices, s))
		return client.Path(apiServices, "", s.Name, "")
	}

	metrics := register("metrics.k8s.io", "v1beta1")
	shows(metrics, "ServiceNotFound")
	if _, err := cl.Fetch(ctx, metricsPath+"/nodes"); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("without the Service: %v", err)
	}
	must(cl.Create(ctx, services, &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "metrics"},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "127.0.0.1"}}))
	shows(metrics, "all checks passed")
	shows("/openapi/v3"+metricsPath, "racks")
	shows(register("garbage.example.com", "v1"), "FailedDiscoveryCheck")
	shows("/apis", "garbage.example.com/v1")
	shows(register("apps", "v1"), "Local")
	shows("/apis/apps/v1/deployments", "DeploymentList")

	var echo corev1.ConfigMap
	must(cl.Do(ctx, client.Request{Method: http.MethodPost, Path: metricsPath + "/racks", Body: note("sent")}, &echo))
	if echo.Name != "sent" {
		t.Errorf("the echo is %+v", echo)
	}
	must(cl.Create(ctx, corev1.SchemeGroupVersion.WithResource("serviceaccounts"),
		&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "robot"}}))
	token := tokenFor(t, cl)
	eventually(t, func() bool { // the default roles may still be missing
		_, body := bearing(t, c, token, http.MethodGet, metricsPath)
		return strings.Contains(string(body), `"user": "system:serviceaccount:default:robot"`)
	})
	if code, _ := bearing(t, c, token, http.MethodGet, metricsPath+"/racks"); code != http.StatusForbidden {
		t.Errorf("a user without rights gets %d", code)
	}
	if _, err := cl.Fetch(ctx, metricsPath+"/racks/moved"); err == nil || !strings.Contains(err.Error(), "redirect") {
		t.Errorf("a redirect: %v", err)
	}
	hanging := client.Request{Method: http.MethodGet, Path: metricsPath + "/racks/hanging", Query: "timeout=200ms"}
	if err := cl.Do(ctx, hanging, nil); !apierrors.IsTimeout(err) {
		t.Errorf("a hanging request: %v", err)
	}

	const hall = "/api/v1/namespaces/hall" // goes although the API server of garbage.example.com is broken
	must(cl.Create(ctx, corev1.SchemeGroupVersion.WithResource("namespaces"), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "hall"}}))
	must(cl.Do(ctx, client.Request{Method: http.MethodDelete, Path: hall}, nil))
	eventually(t, func() bool {
		_, err := cl.Fetch(ctx, hall)
		return apierrors.IsNotFound(err)
	})
	if left, err := cl.Fetch(ctx, metricsPath+"/namespaces/hall/racks"); string(left) != "{}" {
		t.Errorf("the deleted namespace has %s, %v", left, err)
	}

	must(cl.Do(ctx, client.Request{Method: http.MethodDelete, Path: metrics}, nil))
	shows(metricsPath+"/nodes", "NodeMetricsList")
}

func TestFrontProxyCAIsCreatedIfMissingAndOutlivesARestore(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	stop := run(t, c)
	cl := api(t, c)
	ctx := t.Context()
	published := func() string {
		var secret corev1.Secret
		var trust corev1.ConfigMap
		eventually(t, func() bool {
			return cl.Get(ctx, secrets, "kube-system", "holt-front-proxy", &secret) == nil &&
				cl.Get(ctx, configMaps, "kube-system", "extension-apiserver-authentication", &trust) == nil &&
				trust.Data["requestheader-client-ca-file"] == string(secret.Data["ca.crt"])
		})
		return string(secret.Data["ca.crt"])
	}
	first := published()
	file := filepath.Join(t.TempDir(), "backup")
	if _, err := backup.NewClient(cl).Save(ctx, file, false, false); err != nil {
		t.Fatal(err)
	}
	if err := cl.Do(ctx, client.Request{Method: http.MethodDelete, Path: client.Path(secrets, "kube-system", "holt-front-proxy", "")}, nil); err != nil {
		t.Fatal(err)
	}
	stop()
	run(t, c) // starts without the CA, as after an upgrade
	second := published()
	if _, err := backup.NewClient(cl).Restore(ctx, file, encryption.Ring{}); err != nil {
		t.Fatal(err)
	}
	if second == first || published() != second {
		t.Error("the deleted CA is back")
	}
}
