package csi_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/agent/volume/csi/csitest"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
)

func (n *node) secret(name string) *corev1.SecretReference {
	n.api.Put(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string][]byte{"key": []byte(name)}})
	return &corev1.SecretReference{Namespace: "shop", Name: name}
}

func TestTheDriverGetsWhatTheKubeletSends(t *testing.T) {
	n := newNode(t)
	n.driver.Capabilities = []int32{1, 5, 6}
	n.setSpec(storagev1.CSIDriverSpec{PodInfoOnMount: new(true), TokenRequests: []storagev1.TokenRequest{{Audience: "vault"}}})
	pv := n.attached("a")
	pv.Spec.MountOptions = []string{"noatime"}
	pv.Spec.AccessModes[0] = corev1.ReadWriteOncePod
	source := pv.Spec.CSI
	source.FSType = "xfs"
	source.NodeStageSecretRef = n.secret("stage")
	source.NodePublishSecretRef = n.secret("publish")
	source.VolumeAttributes = map[string]string{"pool": "fast", "csi.storage.k8s.io/pod.name": "forged"}
	v := n.use("p", pv)
	v.ReadOnly = true
	v.Pod.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: new(int64(70))}
	target := n.publish(v)

	staging := fmt.Sprintf("%s/plugins/kubernetes.io/csi/test.holt.dev/%x/globalmount", n.paths.Kubelet, sha256.Sum256([]byte("a")))
	capability := csitest.Capability{Mount: csitest.Mount{FSType: "xfs", Flags: []string{"noatime"}, Group: "70"}, Mode: csitest.Number{N: 6}}
	want := []csitest.Call{{
		Method: "Stage", Volume: "a", Staging: staging, Capability: capability, Attachment: map[string]string{"lun": "7"},
		Secrets: map[string]string{"key": "stage"}, Context: source.VolumeAttributes,
	}, {
		Method: "Publish", Volume: "a", Staging: staging, Target: n.paths.Kubelet + "/pods/p/volumes/kubernetes.io~csi/pv-a/mount",
		Capability: capability, ReadOnly: true, Attachment: map[string]string{"lun": "7"}, Secrets: map[string]string{"key": "publish"},
		Context: map[string]string{"pool": "fast", "csi.storage.k8s.io/pod.name": "p", "csi.storage.k8s.io/pod.namespace": "shop",
			"csi.storage.k8s.io/pod.uid": "p", "csi.storage.k8s.io/serviceAccount.name": "db", "csi.storage.k8s.io/ephemeral": "false",
			"csi.storage.k8s.io/serviceAccount.tokens": `{"vault":{"token":"vault for 1h0m0s","expirationTimestamp":null}}`},
	}}
	if diff := cmp.Diff(want, n.driver.Calls()); diff != "" || target != want[1].Target {
		t.Errorf("target %s; %s", target, diff)
	}
	if fs, err := n.Usage(t.Context(), "p", "pv-a"); fs != nil || err != nil {
		t.Errorf("a driver that cannot measure: %v, %v", fs, err)
	}
	n.driver.Capabilities = []int32{1, 2}
	if fs, err := n.Usage(t.Context(), "p", "pv-a"); err != nil || *fs.UsedBytes != 30 || *fs.CapacityBytes != 100 || *fs.InodesFree != 9 {
		t.Errorf("usage: %+v, %v", fs, err)
	}
}

func TestAnInlineVolumeIsRepublishedWithNewTokens(t *testing.T) {
	n := newNode(t)
	v := n.use("p", nil)
	v.Inline = &corev1.Volume{Name: "keys", VolumeSource: corev1.VolumeSource{CSI: &corev1.CSIVolumeSource{Driver: csitest.Name,
		NodePublishSecretRef: &corev1.LocalObjectReference{Name: n.secret("login").Name}}}}
	_, err := n.Publish(t.Context(), v)
	n.fails(err, `volume mode "Ephemeral" not supported`)
	spec := storagev1.CSIDriverSpec{VolumeLifecycleModes: []storagev1.VolumeLifecycleMode{storagev1.VolumeLifecycleEphemeral}}
	n.setSpec(spec)
	n.publish(v)
	testkit.Must(t, n.Refresh(t.Context(), v))
	spec.RequiresRepublish = new(true)
	spec.ServiceAccountTokenInSecrets = new(true)
	spec.TokenRequests = []storagev1.TokenRequest{{}}
	n.setSpec(spec)
	testkit.Must(t, n.Refresh(t.Context(), v))
	if c := n.lastCall(); len(n.driver.Calls()) != 2 || c.Volume != fmt.Sprintf("csi-%x", sha256.Sum256([]byte("pkeys"))) ||
		len(c.Context) > 0 || c.Secrets["key"] != "login" || c.Secrets["csi.storage.k8s.io/serviceAccount.tokens"] == "" {
		t.Errorf("calls: %+v", n.driver.Calls())
	}
	n.unpublish("p")
	n.awaitClean()
	n.wantMethods("Publish Unpublish")
}

func TestAReadWriteOncePodVolumeHasOnePodAtATime(t *testing.T) {
	n := newNode(t)
	pv := n.attached("a")
	pv.Spec.AccessModes[0] = corev1.ReadWriteOncePod
	n.publish(n.use("first", pv))
	n.publish(n.use("first", pv))
	_, err := n.Publish(t.Context(), n.use("second", pv))
	n.fails(err, "already in use by another pod")
	n.unpublish("first")
	n.publish(n.use("second", pv))
}

func TestTheFSGroupPolicy(t *testing.T) {
	n := newNode(t)
	for i, c := range []struct {
		policy         storagev1.FSGroupPolicy
		fsType         string
		mode           corev1.PersistentVolumeAccessMode
		readOnly, want bool
	}{
		{"", "ext4", corev1.ReadWriteOnce, false, true}, {"", "ext4", corev1.ReadWriteOncePod, false, true},
		{"", "", corev1.ReadWriteOnce, false, false}, {"", "nfs", corev1.ReadWriteMany, false, false},
		{"File", "", corev1.ReadWriteMany, false, true}, {"File", "ext4", corev1.ReadWriteOnce, true, false},
		{"None", "ext4", corev1.ReadWriteOnce, false, false},
	} {
		spec := storagev1.CSIDriverSpec{AttachRequired: new(false)}
		if c.policy != "" {
			spec.FSGroupPolicy = &c.policy
		}
		n.setSpec(spec)
		v := n.use("p", n.driver.Volume(fmt.Sprint(i)))
		v.Persistent.Spec.CSI.FSType = c.fsType
		v.Persistent.Spec.AccessModes[0] = c.mode
		v.Persistent.Spec.CSI.ReadOnly = c.readOnly
		v.Pod.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: new(int64(70))}
		if target := n.publish(v); slices.Contains(n.owned, target) != c.want {
			t.Errorf("%+v: the group was applied to %q", c, n.owned)
		}
	}
	if inUse := n.object().Status.VolumesInUse; len(inUse) > 0 {
		t.Errorf("volumes without attachments are listed: %q", inUse)
	}
}

func TestAVolumeIsInUseFromBeforeItsStagingUntilAfterwards(t *testing.T) {
	n := newNode(t)
	pv := n.driver.Volume("a")
	name := []corev1.UniqueVolumeName{"kubernetes.io/csi/test.holt.dev^a"}
	n.driver.SetFault(func(_ context.Context, c csitest.Call) error {
		if inUse := n.object().Status.VolumesInUse; !slices.Equal(inUse, name) {
			t.Errorf("at %s, the volumes in use are %q", c.Method, inUse)
		}
		return nil
	})
	attached := n.api.Attach(pv)
	attached.Annotations = map[string]string{attachment.DetachingAnnotation: attachment.Unused}
	n.api.Put(attached)
	var first sync.WaitGroup
	first.Go(func() { n.publish(n.use("p", pv)) })
	n.await("the agent to poll", func() bool {
		requests, _ := n.api.Seen()
		return requests > 15
	})
	n.wantMethods("")
	n.api.Attach(pv)
	first.Wait()
	second := n.publish(n.use("q", pv))
	n.unpublish("p")
	n.start() // the next agent knows that the second pod has the volume
	n.register()
	if holders := n.Holders(); !slices.Equal(holders, []types.UID{"q"}) {
		t.Errorf("the holders are %q", holders)
	}
	if text, _ := os.ReadFile(filepath.Join(second, "data")); string(text) != "a" {
		t.Errorf("the second pod reads %q", text)
	}
	n.api.SetDown(true)
	n.unpublish("q")
	n.await("the unstaging without a server", func() bool { return len(n.mounts()) == 0 })
	n.api.SetDown(false)
	n.awaitClean()
	n.wantMethods("Stage Publish Stage Publish Unpublish Unstage")
}

func TestAStepIsUndoneUnlessTheDriverHasRefusedIt(t *testing.T) {
	for _, c := range []struct {
		method string
		code   grpc.Code
		want   string
	}{
		{"Stage", grpc.InvalidArgument, "Stage"}, {"Stage", grpc.DeadlineExceeded, "Stage Unstage"},
		{"Publish", grpc.Internal, "Stage Publish Unstage"}, {"Publish", grpc.Aborted, "Stage Publish Unpublish Unstage"},
	} {
		t.Run(fmt.Sprint(c.method, c.code), func(t *testing.T) {
			n := newNode(t)
			n.failing(c.method, c.code)
			_, err := n.Publish(t.Context(), n.use("p", n.attached("a")))
			n.fails(err, fmt.Sprintf("Node%sVolume of the CSI driver test.holt.dev: rpc error: code = %s desc = out of order", c.method, c.code))
			n.unpublish("p")
			n.awaitClean()
			n.wantMethods(c.want)
		})
	}
}

func TestAVolumeThatHangsDelaysNoOther(t *testing.T) {
	n := newNode(t)
	n.driver.SetFault(func(ctx context.Context, c csitest.Call) error {
		if c.Volume == "hangs" && c.Method == "Stage" {
			<-ctx.Done()
		}
		return nil // the work is done although nobody waits for it
	})
	ctx, cancel := context.WithCancel(t.Context())
	var hanging, others sync.WaitGroup
	hanging.Go(func() {
		if _, err := n.Publish(ctx, n.use("hangs", n.attached("hangs"))); err == nil {
			t.Error("a cancelled call has succeeded")
		}
	})
	n.await("the call", func() bool { return n.methods() == "Stage" })
	for i := range 100 {
		others.Go(func() {
			pod := fmt.Sprint("p", i)
			_, err := n.Publish(t.Context(), n.use(pod, n.attached(pod)))
			if err = errors.Join(err, n.Unpublish(t.Context(), types.UID(pod))); err != nil {
				t.Error(err)
			}
		})
	}
	others.Wait()
	cancel()
	hanging.Wait()
	n.unpublish("hangs")
	n.awaitClean()
}

func TestAFailedUnstagingIsRepeatedOrOvertaken(t *testing.T) {
	n := newNode(t)
	pv := n.attached("a")
	n.publish(n.use("p", pv))
	n.failing("Unstage", grpc.Internal)
	n.unpublish("p")
	n.await("the Event", func() bool {
		_, events := n.api.Seen()
		return slices.Contains(events, "Node FailedUnmount")
	})
	if len(n.object().Status.VolumesInUse) != 1 {
		t.Error("a staged volume is not in use")
	}
	n.publish(n.use("q", pv))
	n.driver.SetFault(nil)
	n.unpublish("q")
	n.awaitClean()
	n.wantMethods("Stage Publish Unpublish Unstage Stage Publish Unpublish Unstage")
}

func TestTheCleanUpDeletesNoData(t *testing.T) {
	n := newNode(t)
	target := n.publish(n.use("p", n.attached("a")))
	n.driver.Stop()
	n.fails(n.Unpublish(t.Context(), "p"), "code = Unavailable")
	n.driver.Start()
	for _, answer := range []error{csitest.ErrPretend, grpc.Errorf(grpc.NotFound, "no such volume")} {
		n.driver.SetFault(func(context.Context, csitest.Call) error { return answer })
		n.fails(n.Unpublish(t.Context(), "p"), "the driver has left "+target+" mounted")
	}
	n.driver.SetFault(func(_ context.Context, c csitest.Call) error {
		if c.Volume != "files" {
			return nil
		}
		if c.Method == "Publish" { // files, and no mount
			testkit.Must(t, errors.Join(os.Mkdir(c.Target, 0o700), os.WriteFile(c.Target+"/kept", nil, 0o600)))
		}
		return csitest.ErrPretend
	})
	files := n.publish(n.use("p", n.attached("files")))
	n.unpublish("p")
	if err := os.Remove(files + "/kept"); err != nil || !n.driver.Intact("a") {
		t.Fatalf("data is lost: %v", err)
	}
	n.unpublish("p")
	n.awaitClean()
}

func TestAttachErrors(t *testing.T) {
	n := newNode(t)
	pv := n.driver.Volume("a")
	failed := n.api.Attach(pv)
	failed.Status = storagev1.VolumeAttachmentStatus{AttachError: &storagev1.VolumeError{Message: "no slot", ErrorCode: new(int32(grpc.ResourceExhausted))}}
	n.api.Put(failed)
	_, err := n.Publish(t.Context(), n.use("p", pv))
	n.fails(err, "cannot attach it: no slot")
	if errors.Is(err, csi.ErrAttachLimit) {
		t.Error("the pod fails, although the driver does not update its limit")
	}
	n.setSpec(storagev1.CSIDriverSpec{NodeAllocatableUpdatePeriodSeconds: new(int64(600))})
	n.driver.SetLimit(1)
	_, err = n.Publish(t.Context(), n.use("p", pv))
	if !errors.Is(err, csi.ErrAttachLimit) || *n.csiNode().Spec.Drivers[0].Allocatable.Count != 1 {
		t.Errorf("%v, %+v", err, n.csiNode().Spec)
	}
	n.unpublish("p")
	n.awaitClean()
}

// These are the steps of the manual.
func TestADriverThatCannotComeBack(t *testing.T) {
	n := newNode(t)
	n.publish(n.use("p", n.attached("a")))
	n.Deregister(t.Context(), n.driver.Plugin)
	file := n.paths.Pods() + "/p/volumes/kubernetes.io~csi/pv-a/vol_data.json"
	data, err := os.ReadFile(file)
	var record struct{ TargetPath, StagingPath string }
	testkit.Must(t, errors.Join(err, json.Unmarshal(data, &record)))
	testkit.Must(t, errors.Join(mounts.Detach(t.Context(), record.TargetPath), mounts.Detach(t.Context(), record.StagingPath),
		os.Remove(file), os.Remove(filepath.Dir(record.StagingPath)+"/vol_data.json")))
	n.unpublish("p")
	n.awaitClean()
}

func TestARefusalCountsAlsoIfThePodIsDeletedDuringTheCall(t *testing.T) {
	n := newNode(t)
	ctx, deletePod := context.WithCancel(t.Context())
	n.driver.SetFault(func(call context.Context, _ csitest.Call) error {
		deletePod()
		sleep.For(call, 10*time.Millisecond)
		return grpc.Errorf(grpc.InvalidArgument, "no such pool")
	})
	_, err := n.Publish(ctx, n.use("p", n.attached("a")))
	n.fails(err, "no such pool")
	n.unpublish("p")
	n.awaitClean()
	n.wantMethods("Stage")
}
