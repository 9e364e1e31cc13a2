package namespace

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

// survey is what the plan needs to know about the cluster.
type survey struct {
	isAdmin bool
	// namespace is nil if the target does not exist, and objects are its objects.
	namespace *corev1.Namespace
	objects   []object
	// resumed is the journal of the restore that is being resumed, or nil.
	resumed *journal
	// resources has the namespaced kinds that the cluster serves, in all their versions.
	resources map[schema.GroupVersionKind]schema.GroupVersionResource
	// locked has the kinds that the user may not both read and write, and those that a source cannot have.
	locked sets.Set[schema.GroupKind]
	// sites has the Ingresses, Gateways and routes of other namespaces.
	sites []object
	// adoptable names the saved volumes whose data is still there.
	adoptable sets.Set[string]
	// trashed names the volumes in the trash, which have newer data than a point does.
	trashed sets.Set[string]
	// backups has the newest intact backup of each saved volume that is not adoptable, by the volume's name.
	backups map[string]holtapi.VolumeBackup
}

func (r *restorer) surveyCluster(ctx context.Context) (*survey, error) {
	s := &survey{isAdmin: r.isAdmin, namespace: r.namespace, resumed: r.journal, locked: sets.New[schema.GroupKind](),
		adoptable: sets.New[string](), backups: map[string]holtapi.VolumeBackup{}}
	preferred, err := r.discover(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("find the kinds that the cluster serves: %w", err)
	}
	if r.namespace != nil {
		if err := r.surveyObjects(ctx, s, preferred); err != nil {
			return nil, err
		}
	}
	if err := r.surveySites(ctx, s); err != nil {
		return nil, err
	}
	return s, r.surveyVolumes(ctx, s)
}

// discover fills s.resources, and returns one version of each kind.
func (r *restorer) discover(ctx context.Context, s *survey) (preferred []schema.GroupVersionKind, err error) {
	var groups metav1.APIGroupList
	if err := r.applier.Do(ctx, client.Request{Method: http.MethodGet, Path: "/apis"}, &groups); err != nil {
		return nil, err
	}
	savedKinds := sets.New[schema.GroupVersionKind]()
	savedGroups := sets.New[string]()
	for _, u := range r.source.saved.Objects {
		savedKinds.Insert(u.GroupVersionKind())
		savedGroups.Insert(kindOf(u).Group)
	}
	aggregated, err := r.aggregatedGroups(ctx)
	if err != nil {
		return nil, err
	}
	paths := []string{"/api/v1"}
	for _, group := range groups.Groups {
		// A source never has the objects of an aggregated API, so they would all seem newer than it. Only an administrator can tell
		// such a group from that of a CRD.
		mayBeAggregated := aggregated.Has(group.Name) || !r.isAdmin && isCustom(schema.GroupKind{Group: group.Name})
		if mayBeAggregated && !savedGroups.Has(group.Name) || slices.Contains(transientGroups, group.Name) {
			continue
		}
		for _, version := range group.Versions {
			paths = append(paths, "/apis/"+version.GroupVersion)
		}
	}
	lists := make([]metav1.APIResourceList, len(paths))
	err = together(paths, func(path string) error {
		return r.applier.Do(ctx, client.Request{Method: http.MethodGet, Path: path}, &lists[slices.Index(paths, path)])
	})
	if err != nil {
		return nil, err
	}
	s.resources = map[schema.GroupVersionKind]schema.GroupVersionResource{}
	versions := map[schema.GroupKind]schema.GroupVersionKind{}
	for _, list := range lists {
		version, _ := schema.ParseGroupVersion(list.GroupVersion) // the server has formatted it
		for _, resource := range list.APIResources {
			kind := version.WithKind(resource.Kind)
			isStored := slices.Contains(resource.Verbs, "list") && slices.Contains(resource.Verbs, "delete")
			if !resource.Namespaced || !isStored || strings.Contains(resource.Name, "/") || isTransient(kind.GroupKind()) {
				continue
			}
			s.resources[kind] = version.WithResource(resource.Name)
			if _, isKnown := versions[kind.GroupKind()]; !isKnown || savedKinds.Has(kind) {
				versions[kind.GroupKind()] = kind
			}
		}
	}
	for _, kind := range versions {
		preferred = append(preferred, kind)
	}
	return preferred, nil
}

func (r *restorer) aggregatedGroups(ctx context.Context) (sets.Set[string], error) {
	groups := sets.New[string]()
	if !r.isAdmin {
		return groups, nil
	}
	services, err := r.applier.List(ctx, schema.GroupKind{Group: "apiregistration.k8s.io", Kind: "APIService"}, "")
	for _, u := range services {
		if field[map[string]any](u.Object, "spec.service") != nil {
			groups.Insert(field[string](u.Object, "spec.group"))
		}
	}
	return groups, err
}

func (r *restorer) surveyObjects(ctx context.Context, s *survey, kinds []schema.GroupVersionKind) error {
	var mu sync.Mutex
	return together(kinds, func(kind schema.GroupVersionKind) error {
		resource := s.resources[kind]
		var list unstructured.UnstructuredList
		err := r.applier.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(resource, r.target(), "", "")}, &list)
		if err != nil && !apierrors.IsForbidden(err) {
			return fmt.Errorf("list %s: %w", resource.GroupResource(), err)
		}
		isWritable := err == nil && !slices.Contains(r.source.saved.Withheld, resource.GroupResource().String())
		if isWritable && !r.isAdmin {
			if isWritable, err = r.mayCreate(ctx, resource); err != nil {
				return err
			}
		}
		mu.Lock()
		defer mu.Unlock()
		if !isWritable {
			s.locked.Insert(kind.GroupKind())
		}
		for i := range list.Items {
			s.objects = append(s.objects, &list.Items[i])
		}
		return nil
	})
}

func (r *restorer) mayCreate(ctx context.Context, resource schema.GroupVersionResource) (bool, error) {
	review := authorizationv1.SelfSubjectAccessReview{}
	review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{Namespace: r.target(), Verb: "create", Group: resource.Group,
		Resource: resource.Resource}
	path := client.Path(authorizationv1.SchemeGroupVersion.WithResource("selfsubjectaccessreviews"), "", "", "")
	if err := r.applier.Do(ctx, client.Request{Method: http.MethodPost, Path: path, Body: review, Idempotent: true}, &review); err != nil {
		return false, fmt.Errorf("check your permissions: %w", err)
	}
	return review.Status.Allowed, nil
}

// surveySites finds nothing for a user who may not look into other namespaces. The servers then keep each host with its older holder.
func (r *restorer) surveySites(ctx context.Context, s *survey) error {
	if r.isCopy() || !slices.ContainsFunc(r.source.saved.Objects, func(u object) bool { return is(u, siteKinds...) }) {
		return nil
	}
	for _, kind := range siteKinds {
		all, err := r.applier.List(ctx, kind, "", metav1.NamespaceAll)
		if err != nil && !apierrors.IsForbidden(err) {
			return fmt.Errorf("look for other users of the hosts: %w", err)
		}
		s.sites = append(s.sites, slices.DeleteFunc(all, func(u object) bool { return u.GetNamespace() == r.target() })...)
	}
	return nil
}

// surveyVolumes looks for the data of the saved volumes that the source has no backup of.
func (r *restorer) surveyVolumes(ctx context.Context, s *survey) error {
	if !r.isAdmin || r.isCopy() || r.OnlyMissing {
		return nil
	}
	if r.source.point != nil {
		s.trashed = r.volumes.TrashedVolumes(ctx)
	}
	live := byKey(s.objects)
	var mu sync.Mutex
	return together(r.source.saved.Volumes, func(pv corev1.PersistentVolume) error {
		name := pv.Spec.ClaimRef.Name
		backup, _ := r.source.backupOf(name)
		claim := live[key{apply.Claim, name}]
		keepsOtherVolume := r.source.point != nil && claim != nil && field[string](claim.Object, "spec.volumeName") != pv.Name
		if backup != nil && !backup.Dump || keepsOtherVolume || isEphemeral(r.source.claim(name)) {
			return nil
		}
		isThere, err := r.isAdoptable(ctx, &pv)
		if err == nil && !isThere && r.source.trashed != nil && volume.IsBuiltIn(&pv) {
			backup, err = r.newestBackup(ctx, &pv)
		}
		if err != nil {
			return fmt.Errorf("look for the data of PVC %s: %w", name, err)
		}
		mu.Lock()
		defer mu.Unlock()
		if isThere {
			s.adoptable.Insert(pv.Name)
		} else if backup != nil {
			s.backups[pv.Name] = *backup
		}
		return nil
	})
}

func (r *restorer) isAdoptable(ctx context.Context, saved *corev1.PersistentVolume) (bool, error) {
	if volume.IsBuiltIn(saved) {
		return r.volumes.CanAdopt(ctx, saved)
	}
	var pv corev1.PersistentVolume
	err := r.API.Get(ctx, volumes, "", saved.Name, &pv)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	ref := pv.Spec.ClaimRef
	isOurs := ref != nil && ref.Namespace == r.Namespace && ref.Name == saved.Spec.ClaimRef.Name
	isReclaimed := pv.Status.Phase == corev1.VolumeReleased && pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimRetain
	return pv.UID == saved.UID && isOurs && !isReclaimed && pv.DeletionTimestamp == nil, err
}

// newestBackup returns nil if the volume has no intact backup.
func (r *restorer) newestBackup(ctx context.Context, pv *corev1.PersistentVolume) (*holtapi.VolumeBackup, error) {
	listed, err := r.volumes.Backups(ctx, r.Namespace, "")
	if lacksBackups(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	name := pv.Spec.ClaimRef.Name
	if !slices.ContainsFunc(listed, func(c holtapi.BackedUpClaim) bool { return c.Name == name }) {
		return nil, nil
	}
	if listed, err = r.volumes.Backups(ctx, r.Namespace, name); err != nil {
		return nil, err
	}
	// A claim that was itself restored may have no backup of its own yet.
	origin := lastRestoreOf(r.source.claim(name))
	for _, backup := range listed[0].Backups {
		isOwn := backup.Volume == pv.Name && !origin.Supersedes(backup.ID, backup.Taken)
		isOrigin := backup.ID == origin.Backup && backup.Volume == origin.Volume
		if (isOwn || isOrigin) && !backup.Damaged {
			return &backup, nil
		}
	}
	return nil, nil
}
