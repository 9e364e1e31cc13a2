package pods

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// The range of host user and group IDs for pods with a user namespace. Neither people nor other programs use these IDs
// (systemd's containers use lower ones). Each pod gets as many IDs as an image can refer to.
const (
	firstPodUser = 0x7000_0000
	lastPodUser  = 0x7fff_ffff
	usersPerPod  = 1 << 16
	rangeCount   = (lastPodUser - firstPodUser + 1) / usersPerPod
)

// idRanges tracks which host IDs belong to which pod. No two pods share a range, even if only files are left of one of
// them.
type idRanges struct {
	mu   sync.Mutex
	pods map[uint32]types.UID // by their first user; guarded by mu
	// unknown lists the pods that may have any range, because their records are unreadable. It is guarded by mu.
	unknown []types.UID
}

// take allocates a free range to the pod, and returns its first ID. As in the kubelet, the search begins at a random range,
// so that a pod rarely has the IDs of an earlier pod, or of a pod on another node.
func (r *idRanges) take(uid types.UID) (uint32, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.unknown) > 0 {
		return 0, fmt.Errorf("hostUsers=false: the node cannot tell which user IDs are free, because it cannot read its record of "+
			"the pod with UID %s; check the node's disk, or delete that pod", r.unknown[0])
	}
	start := rand.Uint32N(rangeCount)
	for i := range uint32(rangeCount) {
		index := (start + i) % rangeCount
		first := firstPodUser + index*usersPerPod
		if _, taken := r.pods[first]; !taken {
			r.pods[first] = uid
			return first, nil
		}
	}
	return 0, errors.New("hostUsers=false: the node has no free user ID range left for the pod")
}

// markUnknown stops all allocations until keep is called for the pod.
func (r *idRanges) markUnknown(uid types.UID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unknown = append(r.unknown, uid)
}

// keep records a range that an earlier agent allocated. first is 0 if the pod has no range.
func (r *idRanges) keep(first uint32, uid types.UID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unknown = slices.DeleteFunc(r.unknown, func(other types.UID) bool { return other == uid })
	if first != 0 {
		r.pods[first] = uid
	}
}

// release gives a pod's range back, once nothing on the machine belongs to its users any more.
func (r *idRanges) release(first uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pods, first)
}

func hasUserNamespace(pod *corev1.Pod) bool { return pod.Spec.HostUsers != nil && !*pod.Spec.HostUsers }

// allocateUsers allocates a range of IDs if the pod has hostUsers: false. The range is recorded with the sandbox, and stays
// the same when the sandbox is recreated.
func (box *sandbox) allocateUsers(pod *corev1.Pod) (err error) {
	if !hasUserNamespace(pod) || box.state.rec.Users != 0 {
		return nil
	}
	box.state.rec.Users, err = box.m.users.take(box.state.uid)
	return err
}

// ownUsers returns the pod's range of host IDs, or nil if the pod has no user namespace.
func (r *podRecord) ownUsers() *protocol.Users {
	if r.Users == 0 {
		return nil
	}
	return &protocol.Users{First: r.Users, Count: usersPerPod}
}

// owners returns the mount options that map the owners of a container's files into the pod's user namespace.
func (box *sandbox) owners() []image.MountOption {
	if box.state.rec.Users == 0 {
		return nil
	}
	return []image.MountOption{image.ForUsers(box.shim.NamespacePath("user"), int(box.state.rec.Users))}
}
