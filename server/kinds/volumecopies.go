package kinds

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// The indexes of VolumeCopies.
const (
	// ByCopy finds a record by the node of each of its copies.
	ByCopy = "copy"
	// BySource finds the records that are still being copied from the named record.
	BySource = "source"
)

const mirrorSecretBytes = 16

func volumeCopies() *Kind {
	doc := copies.Spec{}.SwaggerDoc()
	return &Kind{
		GVK:      copies.Resource.GroupVersion().WithKind("VolumeCopies"),
		Resource: copies.Resource.Resource, Singular: copies.Resource.Resource,
		RequiresResourceVersion: true,
		Finalizer:               copies.Finalizer,
		New:                     func() fsm.Value { return &copies.VolumeCopies{} },
		NewList:                 func() runtime.Object { return &copies.List{} },
		Prepare:                 generateMirrorSecret,
		FromBackup:              markRestored,
		Validate:                validateVolumeCopies,
		ValidateUpdate:          validateVolumeCopiesUpdate,
		Indexes:                 map[string]fsm.IndexFunc{ByCopy: nodesOfCopies, BySource: pendingSource},
		Columns: []metav1.TableColumnDefinition{
			column("Request", "string", doc["request"]), column("Capacity", "string", doc["capacity"]),
			column("Copies", "string", doc["copies"]), column("Primary", "string", copies.Mirror{}.SwaggerDoc()["primary"]), ageColumn(),
			wide("FSType", "string", doc["fsType"]), wide("Source", "string", doc["source"]), wide("Snapshot", "boolean", doc["snapshot"]),
		},
		Row: volumeCopiesRow,
	}
}

// generateMirrorSecret fills in an empty secret with random bytes. Controllers leave it empty, because their plans are
// pure functions.
func generateMirrorSecret(obj, _ fsm.Value) {
	if m := obj.(*copies.VolumeCopies).Spec.Mirror; m != nil && m.Secret == "" {
		secret := make([]byte, mirrorSecretBytes)
		rand.Read(secret) // never fails
		m.Secret = hex.EncodeToString(secret)
	}
}

// markRestored marks a replicated volume as restored from a backup. Agents must not trust its recorded states, which may
// be older than the data in the copies. If the record cannot be decoded, it returns raw along with the error.
func markRestored(raw []byte) ([]byte, error) {
	var record copies.VolumeCopies
	if err := record.Unmarshal(raw); err != nil {
		return raw, err
	}
	if record.Spec.Mirror == nil {
		return raw, nil
	}
	record.Spec.Mirror.Restored = true
	record.Spec.Mirror.LossAccepted = false
	return record.Marshal()
}

func nodesOfCopies(obj fsm.Value) (nodes []string) {
	for _, c := range obj.(*copies.VolumeCopies).Spec.Copies {
		nodes = append(nodes, c.Node)
	}
	return nodes
}

func pendingSource(obj fsm.Value) []string {
	if s := &obj.(*copies.VolumeCopies).Spec; s.Source != "" && s.Capacity == 0 && obj.GetDeletionTimestamp() == nil {
		return []string{s.Source}
	}
	return nil
}

func validateVolumeCopies(obj fsm.Value) field.ErrorList {
	spec := &obj.(*copies.VolumeCopies).Spec
	path := field.NewPath("spec")
	errs := apivalidation.ValidateNonnegativeField(spec.Capacity, path.Child("capacity"))
	if spec.Request <= 0 || spec.Request%(1<<20) != 0 {
		errs = append(errs, field.Invalid(path.Child("request"), spec.Request, "must be a positive multiple of 1 MiB"))
	}
	if spec.FSType != "" {
		errs = append(errs, oneOf(path.Child("fsType"), spec.FSType, "ext4", "xfs")...)
	}
	if spec.Source != "" {
		errs = append(errs, invalid(path.Child("source"), spec.Source, validation.IsDNS1123Subdomain(spec.Source))...)
	}
	for i := range spec.Copies {
		errs = append(errs, validateCopy(&spec.Copies[i], spec.Copies[:i], path.Child("copies").Index(i))...)
	}
	if spec.Mirror != nil {
		errs = append(errs, validateMirror(spec, obj.GetDeletionTimestamp() != nil, path.Child("mirror"))...)
	}
	return errs
}

func validateCopy(c *copies.Copy, earlier []copies.Copy, path *field.Path) field.ErrorList {
	errs := slices.Concat(
		invalid(path.Child("node"), c.Node, validation.IsDNS1123Subdomain(c.Node)),
		oneOf(path.Child("state"), c.State, copies.Current, copies.Stale, copies.Joining, copies.Retired),
		apivalidation.ValidateNonnegativeField(c.Size, path.Child("size")))
	if c.ID <= 0 {
		errs = append(errs, field.Invalid(path.Child("id"), c.ID, "must be greater than 0"))
	}
	if slices.ContainsFunc(earlier, func(other copies.Copy) bool { return other.Node == c.Node || other.ID == c.ID }) {
		errs = append(errs, field.Forbidden(path, "must not have the same node or id as another copy"))
	}
	if c.Address != "" {
		errs = append(errs, validation.IsValidIP(path.Child("address"), c.Address)...)
	}
	if c.MoveTo != "" {
		errs = append(errs, invalid(path.Child("moveTo"), c.MoveTo, validation.IsDNS1123Subdomain(c.MoveTo))...)
	}
	return errs
}

// validateMirror checks the replication settings. A record that is being deleted may have fewer than two copies.
func validateMirror(spec *copies.Spec, deleted bool, path *field.Path) field.ErrorList {
	m := spec.Mirror
	errs := invalid(path.Child("port"), m.Port, validation.IsInRange(int(m.Port), ports.FirstMirror, ports.LastMirror))
	if secret, err := hex.DecodeString(m.Secret); err != nil || len(secret) != mirrorSecretBytes {
		errs = append(errs, field.Invalid(path.Child("secret"), field.OmitValueType{}, fmt.Sprintf("must be %d hex digits", 2*mirrorSecretBytes)))
	}
	if spec.Snapshot {
		errs = append(errs, field.Forbidden(path, "a volume snapshot cannot be replicated"))
	}
	active := slices.DeleteFunc(slices.Clone(spec.Copies), func(c copies.Copy) bool { return c.State == copies.Retired })
	if !deleted && (len(active) != 2 || spec.On(m.Primary) == nil) {
		errs = append(errs, field.Forbidden(path, "needs two copies that are not Retired, and a copy on the primary"))
	}
	return errs
}

func validateVolumeCopiesUpdate(obj, before fsm.Value) field.ErrorList {
	spec := &obj.(*copies.VolumeCopies).Spec
	old := &before.(*copies.VolumeCopies).Spec
	path := field.NewPath("spec")
	errs := slices.Concat(
		apivalidation.ValidateImmutableField(spec.FSType, old.FSType, path.Child("fsType")),
		apivalidation.ValidateImmutableField(spec.Snapshot, old.Snapshot, path.Child("snapshot")),
		apivalidation.ValidateImmutableField(mirrorOf(spec).Port, mirrorOf(old).Port, path.Child("mirror", "port")))
	if spec.Request < old.Request {
		errs = append(errs, field.Forbidden(path.Child("request"), "may not shrink"))
	}
	if spec.Capacity < old.Capacity { // an agent formats a volume whose capacity is zero
		errs = append(errs, field.Forbidden(path.Child("capacity"), "may not shrink"))
	}
	return errs
}

func mirrorOf(spec *copies.Spec) copies.Mirror { return ptr.Deref(spec.Mirror, copies.Mirror{}) }

func volumeCopiesRow(obj fsm.Value, now time.Time) []any {
	spec := &obj.(*copies.VolumeCopies).Spec
	var states []string
	for _, c := range spec.Copies {
		if c.Failed {
			c.State = "Failed"
		}
		states = append(states, c.Node+"="+string(c.State))
	}
	size := func(bytes int64) string { return resource.NewQuantity(bytes, resource.BinarySI).String() }
	return []any{size(spec.Request), size(spec.Capacity), orNone(strings.Join(states, ",")), orNone(mirrorOf(spec).Primary),
		age(obj, now), orNone(spec.FSType), orNone(spec.Source), spec.Snapshot}
}
