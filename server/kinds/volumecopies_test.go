package kinds_test

import (
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

const (
	sizedRecord = `request: 1048576, fsType: ext4, copies: [{node: a, id: 1, state: Current}]`
	twoCopies   = `request: 1048576, copies: [{node: a, id: 1, state: Current}, {node: b, id: 2, state: Stale, failed: true}]`
	mirrorOfA   = `, mirror: {primary: a, port: 17000, secret: 0123456789abcdef0123456789abcdef}`
)

func TestVolumeCopies(t *testing.T) {
	const needsTwo = "spec.mirror: Forbidden: needs two copies that are not Retired, and a copy on the primary"
	judge(t, []judged{
		{"sized", copies.Store, `{spec: {` + sizedRecord + `}}`, nil},
		{"replicated", copies.Store, `{spec: {` + twoCopies + mirrorOfA + `}}`, nil},
		{"one copy of two", copies.Store, `{spec: {` + sizedRecord + mirrorOfA + `}}`, []string{needsTwo}},
		{"being deleted", copies.Store, `{metadata: {deletionTimestamp: "2030-01-01T00:00:00Z"}, spec: {request: 1048576` + mirrorOfA + `}}`, nil},
		{"odd volume", copies.Store, `{spec: {request: 1000, fsType: vfat, source: A}}`, []string{
			"spec.request: Invalid value: 1000: must be a positive multiple of 1 MiB",
			`spec.fsType: Unsupported value: "vfat": supported values: "ext4", "xfs"`, `spec.source: Invalid value: "A": ` + notSubdomain}},
		{"odd copies", copies.Store, `{spec: {request: 1048576, copies: [{node: a, id: 1, state: Current}, {node: a, state: Stale, size: -1}]}}`, []string{
			"spec.copies[1].size: Invalid value: -1: must be greater than or equal to 0", "spec.copies[1].id: Invalid value: 0: must be greater than 0",
			"spec.copies[1]: Forbidden: must not have the same node or id as another copy"}},
		{"odd mirror", copies.Store, `{spec: {` + twoCopies + `, snapshot: true, mirror: {primary: c, port: 22, secret: abc}}}`, []string{
			"spec.mirror.port: Invalid value: 22: must be between 17000 and 19999, inclusive", "spec.mirror.secret: Invalid value: must be 32 hex digits",
			"spec.mirror: Forbidden: a volume snapshot cannot be replicated", needsTwo}},
	})
	judgeChanges(t, []changed{
		{"grown", copies.Store, `{spec: {request: 1048576}}`, `{spec: {request: 2097152, capacity: 1048576}}`, nil},
		{"made anew", copies.Store, `{spec: {request: 2097152, capacity: 2097152}}`, `{spec: {request: 1048576, fsType: xfs}}`, []string{
			`spec.fsType: Invalid value: "xfs": field is immutable`, "spec.request: Forbidden: may not shrink", "spec.capacity: Forbidden: may not shrink"}},
		{"mirror removed", copies.Store, `{spec: {` + twoCopies + mirrorOfA + `}}`, `{spec: {` + twoCopies + `}}`,
			[]string{"spec.mirror.port: Invalid value: 0: field is immutable"}},
	})
	show(t, []shown{{"replicated", copies.Store, `{metadata: {` + born + `}, spec: {` + twoCopies + mirrorOfA + `}}`,
		[]any{"1Mi", "0", "a=Current,b=Failed", "a", "5m", "<none>", "<none>", false}}})
}

func TestAnEmptyMirrorSecretIsDrawn(t *testing.T) {
	k := find(t, copies.Store)
	draw := func() string {
		return create(t, k, `{spec: {`+twoCopies+`, mirror: {primary: a, port: 17000}}}`).(*copies.VolumeCopies).Spec.Mirror.Secret
	}
	first := draw()
	second := draw()
	if len(first) != 32 || first == second {
		t.Errorf("the secrets are %q and %q", first, second)
	}
}
