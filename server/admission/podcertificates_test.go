package admission_test

import (
	"errors"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

const podRequests = "podcertificaterequests.certificates.k8s.io"

func TestNodesRequestOnlyTheCertificatesOfTheirPods(t *testing.T) {
	type spec = certificatesv1.PodCertificateRequestSpec
	w := newWorld("10.43.0.0/24", admission.DefaultNodePorts)
	registry := kinds.Builtin()
	put := func(namespace, name string, obj fsm.Value) {
		obj.SetNamespace(namespace)
		obj.SetName(name)
		obj.SetUID("uid")
		op, err := writepath.CreateOp(registry.Of(obj), obj)
		if err := errors.Join(err, w.store1(op)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"a", "b"} {
		put("", name, &corev1.Node{})
		put("default", name, &corev1.ServiceAccount{})
		put("default", name, &corev1.Pod{Spec: corev1.PodSpec{NodeName: name, ServiceAccountName: "a", Volumes: []corev1.Volume{{
			VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
				{PodCertificate: &corev1.PodCertificateProjection{SignerName: "example.com/s"}}}}}}}}})
	}
	for changed, change := range map[string]func(*spec){
		"nothing":       func(*spec) {},
		"node":          func(s *spec) { s.NodeName = "b" },
		"node's UID":    func(s *spec) { s.NodeUID = "old" },
		"pod":           func(s *spec) { s.PodName = "b" },
		"pod's UID":     func(s *spec) { s.PodUID = "old" },
		"account":       func(s *spec) { s.ServiceAccountName = "b" },
		"account's UID": func(s *spec) { s.ServiceAccountUID = "old" },
		"signer":        func(s *spec) { s.SignerName = "example.com/other" },
	} {
		r := &certificatesv1.PodCertificateRequest{Spec: spec{SignerName: "example.com/s", NodeName: "a", NodeUID: "uid",
			PodName: "a", PodUID: "uid", ServiceAccountName: "a", ServiceAccountUID: "uid"}}
		change(&r.Spec)
		err := admission.NodeRestriction()(t.Context(), &admission.Attributes{Operation: admission.Create, Namespace: "default", Object: r,
			User: auth.User{Name: "system:node:a", Groups: []string{"system:nodes"}}, Kind: registry.ByStore(podRequests), View: w.store.View()})
		if (err == nil) != (changed == "nothing") {
			t.Errorf("changed %s: %v", changed, err)
		}
	}
}

func TestOnlySignersIssuePodCertificates(t *testing.T) {
	now := time.Unix(1_900_000_000, 0)
	step := admission.Certificates(signers{"ann sign example.com/s"}, func() time.Time { return now })
	old := &certificatesv1.PodCertificateRequest{Spec: certificatesv1.PodCertificateRequestSpec{SignerName: "example.com/s"}}
	for _, tc := range []struct {
		user    string
		age     time.Duration
		allowed bool
	}{{"ann", time.Minute, true}, {"ann", time.Hour, false}, {"bob", time.Minute, false}} {
		r := old.DeepCopy()
		r.Status.NotBefore = &metav1.Time{Time: now.Add(-tc.age)}
		err := step(t.Context(), &admission.Attributes{User: auth.User{Name: tc.user}, Operation: admission.Update,
			Kind: kinds.Builtin().ByStore(podRequests), Subresource: "status", Object: r, Old: old})
		if (err == nil) != tc.allowed {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
