package rollout

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holt-project/holt/internal/upgrade"
)

// printKeys shows an operator who uses signatures whether each server has the keys. A misplaced file shows up here.
func (r *rollout) printKeys(servers []*member) {
	signed := slices.ContainsFunc(slices.Collect(maps.Values(r.Binaries)), func(b Binary) bool { return b.Signature != "" })
	if !signed && !slices.ContainsFunc(servers, func(m *member) bool { return len(m.Keys) > 0 }) {
		return
	}
	for _, m := range servers {
		if len(m.Keys) > 0 {
			r.out.Printf("%s: requires a signature by the key %s", m, m.Keys)
		} else {
			r.out.Printf("%s: has no key of its own to verify signatures, because %s is missing", m, upgrade.KeyFile)
		}
	}
}

// checkSignatures verifies the signatures locally, to avoid uploading a binary that the machines would reject.
func (r *rollout) checkSignatures(servers, pending []*member) (err error) {
	for _, arch := range slices.Sorted(maps.Keys(r.Binaries)) {
		receivers := slices.DeleteFunc(slices.Clone(pending), func(m *member) bool { return m.Arch != arch })
		if len(receivers) == 0 {
			continue
		}
		required := upgrade.Required{}
		b := r.Binaries[arch]
		for _, m := range slices.Concat(servers, receivers) {
			required.Add(m.String(), m.Keys)
		}
		if verifyErr := required.VerifyFile(b.Path, b.Signature); verifyErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", b.Path, verifyErr))
		}
	}
	return err
}
