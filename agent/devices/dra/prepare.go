package dra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// batches groups claims by driver.
type batches map[string][]*claim

// Prepare has the drivers prepare all claims of a pod. A claim that is prepared for another pod needs no call. It stops at
// the first driver that fails. The pod then stays in its claims, so the caller must retry or call Unprepare.
func (m *Manager) Prepare(ctx context.Context, pod *corev1.Pod) error {
	references := pod.Spec.ResourceClaims
	if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil {
		references = append(slices.Clip(references), corev1.PodResourceClaim{ResourceClaimName: &extended.ResourceClaimName})
	}
	if len(references) == 0 {
		return nil
	}
	var added []*claim
	for _, reference := range references {
		c, err := m.read(ctx, pod, &reference)
		if err != nil {
			return err
		}
		if c != nil {
			added = append(added, c)
		}
	}
	todo, err := m.join(pod.UID, added)
	if err != nil {
		return err
	}
	failpoint.Here(failpoint.ClaimsNoted)
	for _, driver := range slices.Sorted(maps.Keys(todo)) {
		// A driver can fail for some claims and prepare others, so record the results before returning the error.
		results, err := call[prepared](ctx, m, driver, prepareCall, todo[driver])
		failpoint.Here(failpoint.ClaimsPrepared)
		if err := errors.Join(err, m.notePrepared(driver, results)); err != nil {
			return err
		}
	}
	return nil
}

// read gets a claim from the API, and checks that the pod may use it. It returns nil if the pod needs no claim, or has it
// already.
func (m *Manager) read(ctx context.Context, pod *corev1.Pod, reference *corev1.PodResourceClaim) (*claim, error) {
	name, owned, err := resourceclaim.Name(pod, reference)
	if err != nil || name == nil {
		return nil, err
	}
	m.mu.Lock()
	has := m.claimOf(pod, *name) != nil
	m.mu.Unlock()
	if has {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	object := &resourcev1.ResourceClaim{}
	path := client.Path(resourcev1.SchemeGroupVersion.WithResource("resourceclaims"), pod.Namespace, *name, "")
	if err := m.cfg.API.Do(ctx, client.Request{Method: http.MethodGet, Path: path}, object); err != nil {
		return nil, fmt.Errorf("fetch ResourceClaim %s: %w", *name, err)
	}
	if owned {
		if err := resourceclaim.IsForPod(pod, object, false); err != nil {
			return nil, err
		}
	}
	if !resourceclaim.IsReservedForPod(pod, object, false) || object.Status.Allocation == nil {
		return nil, problem.Errorf(problem.ResourceClaimNotReserved,
			"pod %s (%s) is not allowed to use ResourceClaim %s (%s): it is not reserved for the pod", pod.Name, pod.UID, *name, object.UID)
	}
	c := &claim{ID: claimID{pod.Namespace, object.UID, *name}, Drivers: map[string][]Device{}}
	for _, result := range object.Status.Allocation.Devices.Results {
		c.Drivers[result.Driver] = nil
	}
	return c, nil
}

// claimOf returns a claim that the pod has joined, or nil. m.mu is held.
func (m *Manager) claimOf(pod *corev1.Pod, name string) *claim {
	if c := m.claims[keyOf(pod.Namespace, name)]; c != nil && slices.Contains(c.Pods, pod.UID) {
		return c
	}
	return nil
}

// join adds a pod to all of these claims or to none, and returns the claims that still need to be prepared. A pod cannot
// join while a driver is missing, because the pod could then not be deleted until that driver appeared. If only the
// checkpoint cannot be saved, join returns that error and the pod stays joined in memory.
func (m *Manager) join(uid types.UID, added []*claim) (batches, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range added {
		if err := m.checkJoin(c); err != nil {
			return nil, err
		}
	}
	for _, c := range added {
		key := keyOf(c.ID.Namespace, c.ID.Name)
		if m.claims[key] == nil {
			m.claims[key] = c
		}
		c = m.claims[key]
		if !slices.Contains(c.Pods, uid) { // a pod may name a claim twice
			c.Pods = append(c.Pods, uid)
		}
	}
	todo := batches{}
	for _, c := range m.claimsOf(uid) {
		for driver := range c.Drivers {
			if !slices.Contains(c.prepared, driver) {
				todo[driver] = append(todo[driver], c)
			}
		}
	}
	return todo, m.file.Save()
}

// checkJoin must be called with m.mu held.
func (m *Manager) checkJoin(c *claim) error {
	known := m.claims[keyOf(c.ID.Namespace, c.ID.Name)]
	if known != nil && known.ID.UID != c.ID.UID {
		return fmt.Errorf("old ResourceClaim with same name %s and different UID %s still exists (previous pod force-deleted?!)", c.ID.Name, known.ID.UID)
	}
	if known != nil && known.unpreparing {
		return fmt.Errorf("ResourceClaim %s is being unprepared", c.ID.Name)
	}
	for _, driver := range slices.Sorted(maps.Keys(c.Drivers)) {
		if m.endpointOf(driver) == nil {
			return notRegistered(driver)
		}
	}
	return nil
}

// claimsOf returns the claims that a pod has joined, sorted by name. m.mu is held.
func (m *Manager) claimsOf(uid types.UID) (claims []*claim) {
	for _, c := range m.claims {
		if slices.Contains(c.Pods, uid) {
			claims = append(claims, c)
		}
	}
	slices.SortFunc(claims, func(a, b *claim) int { return cmp.Compare(a.ID.Name, b.ID.Name) })
	return claims
}

func (m *Manager) notePrepared(driver string, results map[*claim]prepared) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c, r := range results {
		c.Drivers[driver] = r.Devices
		c.prepared = append(c.prepared, driver)
	}
	return m.file.Save()
}

// Unprepare removes a pod from its claims after its containers have stopped. The drivers unprepare each claim that has no
// other pod.
func (m *Manager) Unprepare(ctx context.Context, uid types.UID) error {
	last, todo, err := m.leave(uid)
	if err != nil || len(last) == 0 {
		return err
	}
	for _, driver := range slices.Sorted(maps.Keys(todo)) {
		// Call every driver even if one fails. The claims then stay recorded, so the next Unprepare tries them all again.
		_, failed := call[unprepared](ctx, m, driver, unprepareCall, todo[driver])
		err = errors.Join(err, failed)
	}
	if err != nil {
		return err
	}
	failpoint.Here(failpoint.ClaimsUnprepared)
	defer m.cfg.Changed()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range last {
		delete(m.claims, keyOf(c.ID.Namespace, c.ID.Name))
	}
	return m.file.SaveRelease()
}

// leave removes a pod from the claims that other pods still use. It marks the remaining claims as being unprepared, and
// returns them. If the checkpoint cannot be saved, the changes stay in memory and the error is returned.
func (m *Manager) leave(uid types.UID) (last []*claim, todo batches, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	todo = batches{}
	for _, c := range m.claimsOf(uid) {
		if len(c.Pods) > 1 {
			c.Pods = slices.DeleteFunc(c.Pods, func(other types.UID) bool { return other == uid })
			continue
		}
		c.unpreparing = true
		last = append(last, c)
		for driver := range c.Drivers {
			todo[driver] = append(todo[driver], c)
		}
	}
	return last, todo, m.file.SaveRelease()
}
