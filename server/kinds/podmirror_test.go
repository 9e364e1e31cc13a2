package kinds_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

func TestTrustedAnnotationsOfAPodCannotChange(t *testing.T) {
	k := find(t, "pods")
	const (
		pod      = `{metadata: {annotations: {%s}}, spec: {nodeName: a, containers: [{name: c, image: i}]}}`
		mirror   = "kubernetes.io/config.mirror: "
		appArmor = "container.apparmor.security.beta.kubernetes.io/c: "
		command  = "volumes.holt.dev/backup-command: "
		fixed    = "may not be added, changed or removed in an existing pod"
	)
	for _, c := range []struct{ from, to, want string }{
		{"", mirror + "x", "may not add mirror pod annotation"},
		{"", mirror + `""`, "may not add mirror pod annotation"},
		{mirror + "x", mirror + "z", "may not remove or update mirror pod annotation"},
		{mirror + "x", "", "may not remove or update mirror pod annotation"},
		{mirror + `""`, "", "may not remove or update mirror pod annotation"},
		{mirror + "x", mirror + "x, a: b", ""},
		{"", appArmor + "unconfined", "may not add AppArmor annotations"},
		{"", command + "dump", fixed},
		{command + "dump", command + "env", fixed},
		{command + "dump", "", fixed},
		{command + "dump", command + "dump, volumes.holt.dev/backup-container: other", fixed},
		{command + "dump", command + "dump, volumes.holt.dev/backup-command-volumes: other", fixed},
		{command + "dump", command + "dump, volumes.holt.dev/backup-max-pause: 20s", ""},
		{"holt.dev/user: www-data", "holt.dev/user: root", fixed},
		{"", "holt.dev/fill-volumes: data", fixed},
		{"", "holt.dev/image-volumes: data", fixed},
		{"", "holt.dev/devices: 'a:/dev/a:r'", fixed},
		{"", "holt.dev/seed-volumes: a=b", fixed},
		{"", "holt.dev/keep-files: 'true'", fixed},
		{"holt.dev/ulimits: 'core=0:0'", "", fixed},
		{"holt.dev/pids-limit: '1'", "", fixed},
		{"", "holt.dev/secret-arguments: 'true'", fixed},
	} {
		old := parse(t, k, fmt.Sprintf(pod, c.from))
		next := parse(t, k, fmt.Sprintf(pod, c.to))
		wantError(t, k.ValidateUpdate(next, old), c.want)
		wantError(t, k.Subresources["status"].Validate(next, old), c.want)
	}
}

func TestABindingCannotAddABackupCommand(t *testing.T) {
	k := find(t, "pods")
	pod := parse(t, k, `{spec: {containers: [{name: c, image: i}]}}`)
	binding := &corev1.Binding{Target: corev1.ObjectReference{Name: "a"}}
	binding.Annotations = map[string]string{"volumes.holt.dev/backup-command": "env"}
	if err := k.Subresources["binding"].Create(pod, binding); !apierrors.IsInvalid(err) || len(pod.GetAnnotations()) > 0 {
		t.Errorf("got %v, and the annotations %v", err, pod.GetAnnotations())
	}
}

func TestTheAnnotationsForLimitsAndDevicesAreValidated(t *testing.T) {
	k := find(t, "pods")
	const pod = `{metadata: {name: a, annotations: {%s}}, spec: {containers: [{name: c, image: i}],
		volumes: [{name: fuse, hostPath: {path: /dev/fuse}}, {name: logs, hostPath: {path: /var/log}}, {name: own, emptyDir: {}},
		{name: shm, hostPath: {path: /dev/shm/a}}]}}`
	for annotation, want := range map[string]string{
		"holt.dev/ulimits: 'nofile=1:2,core=0:-1'": "",
		"holt.dev/ulimits: 'nofile=-1:2'":          "exceeds its hard limit",
		"holt.dev/ulimits: 'nofile=1'":             "needs a soft and a hard limit",
		"holt.dev/pids-limit: '-1'":                "",
		"holt.dev/pids-limit: '0'":                 "not a valid number of processes",
		"holt.dev/devices: 'fuse:/dev/a:b:rw'":     "",
		"holt.dev/devices: 'own:/dev/a:rw'":        "no hostPath volume",
		"holt.dev/devices: 'logs:/dev/a:rw'":       "below /dev",
		"holt.dev/devices: 'shm:/dev/a:rw'":        "holds files",
	} {
		o := parse(t, k, fmt.Sprintf(pod, annotation))
		k.Default(o)
		wantError(t, k.Validate(o), want)
	}
}
