package diagnosis_test

import (
	"strings"
	"testing"

	"k8s.io/client-go/kubernetes/scheme"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
)

func TestASettingThatFitsAnErrorInTheLog(t *testing.T) {
	const (
		settings = "volumeMounts: [{name: settings, mountPath: /etc/app/}]"
		data     = "volumeMounts: [{name: data, mountPath: /data}]"
	)
	for _, test := range []struct{ line, container, want string }{
		{`open() "/etc/app/mime.types" failed (2: No such file or directory)`, settings, "at /etc/app/ has only its own keys"},
		{`open /etc/application/a: no such file or directory`, settings, ""},
		{`GET /data-sheet 404 Not Found`, data, ""},
		{`Error: Cannot find module '/data/index.js'`, data, "the volume at /data lacks that file"},
		{`open /var/run/secrets/kubernetes.io/serviceaccount/token: no such file or directory`, "", "gets no ServiceAccount token"},
		{`read /etc/app: is a directory`, settings, "is mounted as a directory"},
		{`chown: /etc/app/a: Read-only file system`, settings, "always read-only"},
		{`mkdir /tmp/a: read-only file system`, "securityContext: {readOnlyRootFilesystem: true}", "has readOnlyRootFilesystem"},
		{`mkdir /tmp/a: read-only file system`, "", ""},
		{`EACCES: permission denied, open '/data/db'`, data, "belong to another user"},
		{`mkdir() "/var/lib/nginx" failed (13: Permission denied)`, "securityContext: {runAsUser: 1001}", "runAsUser is 1001"},
		{`ERROR: permission denied for table orders`, "securityContext: {runAsUser: 1001}", ""},
		{`setgid(101) failed (1: Operation not permitted)`, "securityContext: {capabilities: {drop: [ALL]}}", "drops capabilities"},
		{`chown: /data: Operation not permitted`, data + ", securityContext: {capabilities: {drop: [ALL]}}", "drops capabilities"},
		{`OSError: [Errno 28] No space left on device`, "", "/dev/shm has only 64 MiB"},
		{`could not write to file "pg_wal/a": No space left on device`, "volumeMounts: [{name: claim, mountPath: /db}]", "one of its volumes is full"},
		{`write /data/a: no space left on device`, data, "the volume at /data is full"},
		{`dial tcp 127.0.0.1:5432: connect: connection refused`, "", "localhost, which is only its own pod"},
		{`dial tcp 10.43.0.7:5432: connect: connection refused`, "", ""},
		{`connect() failed (113: No route to host), client: 10.42.0.1, upstream: "http://10.42.0.13:8080/"`, "", "a pod that no longer exists"},
		{`dial tcp 10.42.0.5:80: i/o timeout`, "", ""},
		{`exec /server: exec format error`, "", "another CPU architecture"},
		{`listen tcp :80: bind: address already in use`, "", ""},
		{`invalid literal for int(): 'tcp://10.43.0.7:80'`, "", "gets the variable MY_WEB_PORT"},
		{`cannot reach tcp://10.43.0.70:80`, "", ""},
	} {
		c := ct.New(t)
		for _, text := range []string{
			"{apiVersion: v1, kind: Node, metadata: {name: a}, spec: {podCIDRs: [10.42.0.0/24]}}",
			namespaced("v1", "Pod", "peer", "status: {podIPs: [{ip: 10.42.0.5}]}"),
			namespaced("v1", "Service", "my-web", "spec: {clusterIP: 10.43.0.7}"),
			namespaced("v1", "Pod", "p", "spec: {volumes: [{name: settings, configMap: {name: a}}, {name: data, emptyDir: {}}, "+
				"{name: claim, persistentVolumeClaim: {claimName: a}}], containers: [{name: c, "+test.container+"}]}"),
		} {
			obj, _, err := scheme.Codecs.UniversalDeserializer().Decode([]byte("---\n"+text), nil, nil)
			testkit.Must(t, err)
			c.Put(obj.(fsm.Value))
		}
		f := holtapi.Finding{Cause: "crashes", Unexplained: "crashes", Log: &holtapi.LogExcerpt{Pod: "p", Container: "c", Lines: []string{test.line, "exiting"}}}
		diagnosis.ExplainLog(c.Store.View(), "default", &f)
		if !strings.Contains(f.Cause, test.want) || test.want == "" && f.Cause != "crashes" {
			t.Errorf("%s: got %q, want %q", test.line, f.Cause, test.want)
		}
	}
}
