package judge

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Kind is a kind of violation in the operator's run.
type Kind string

// The kinds of violations. docs/develop/fault-tests.md explains them.
const (
	Lost             Kind = "lost"
	Hidden           Kind = "hidden"
	WronglyTrashed   Kind = "wrongly trashed"
	FalselyHealthy   Kind = "falsely healthy"
	StartedEmpty     Kind = "started empty"
	UnreadableBackup Kind = "unreadable backup"
	WrongRestore     Kind = "wrong restore"
	Touched          Kind = "touched"
	NotErased        Kind = "not erased"
	DeadToken        Kind = "dead token"
	BadAdvice        Kind = "bad advice"
	Stuck            Kind = "stuck"
)

// Violation is a broken promise. Subject is the volume, file or object that it is about.
type Violation struct {
	Kind              Kind
	Subject, Evidence string
}

func (v Violation) String() string { return fmt.Sprintf("%s: %s: %s", v.Kind, v.Subject, v.Evidence) }

// Same reports whether both violations are about the same fault.
func (v Violation) Same(other Violation) bool {
	return v.Kind == other.Kind && v.Subject == other.Subject
}

// The values of Row.Health that the run acts on.
const (
	Healthy     = "Healthy"
	Unavailable = "Unavailable"
	Unknown     = "Unknown"
	Unclaimed   = "Unclaimed"
	Trashed     = "Trashed"
)

// Row is a row of holt volume list -o json.
type Row struct {
	Namespace string   `json:"namespace"`
	Claim     string   `json:"claim"`
	Volume    string   `json:"volume"`
	Class     string   `json:"class"`
	Nodes     []string `json:"nodes"`
	Health    string   `json:"health"`
	Note      string   `json:"note"`
	Next      string   `json:"next"`
	Command   string   `json:"command"`
}

func (r Row) String() string {
	return fmt.Sprintf("%s on %v for PVC %q (%s)", r.Health, r.Nodes, r.Claim, r.Note)
}

// Unused reports whether the row is about data that no volume uses.
func (r Row) Unused() bool { return r.Health == Unclaimed || r.Health == Trashed }

// Intact reports whether the volume's files are in order. It may still be Unavailable, because an import into it was interrupted.
func (r Row) Intact() bool {
	return r.Health == Healthy || r.Health == Unavailable && strings.HasPrefix(r.Next, "unless the import is still running")
}

// Shows reports whether the row has the copy's volume and node.
func (r Row) Shows(c Copy) bool { return r.Volume == c.Volume && slices.Contains(r.Nodes, c.Node) }

// Copy is a volume's directory or disk image, as the run has found it on a host.
type Copy struct {
	Volume string
	// Node is the name under which Host is in the cluster.
	Host, Node string
	// Tokens are the files that are complete, and that a pod would see.
	Tokens []string
	// Problem says why a disk image cannot be read.
	Problem string
}

func (c Copy) String() string {
	if c.Problem != "" {
		return fmt.Sprintf("%s on %s, which is unreadable (%s)", c.Volume, c.Node, c.Problem)
	}
	return fmt.Sprintf("%s on %s with %v", c.Volume, c.Node, c.Tokens)
}

// SameTokens reports whether both copies have the same tokens.
func (c Copy) SameTokens(other Copy) bool {
	return slices.Equal(slices.Sorted(slices.Values(c.Tokens)), slices.Sorted(slices.Values(other.Tokens)))
}

// View is the cluster at one moment of the operator's run: what the disks have, and what Holt says.
type View struct {
	Disks []Copy
	Rows  []Row
	// NeverMounted has the local volumes whose directory their first pod has yet to create.
	NeverMounted []string
	// Backups has the files that the servers retain, each with the key ring that opens it, or "" if no ring does.
	Backups map[string]string
	// TokenError says why the token in a service account's Secret does not work. It is empty if the token works.
	TokenError string
}

// Find returns the copy of a volume on a node.
func (v View) Find(volume, node string) (found Copy, exists bool) {
	i := slices.IndexFunc(v.Disks, func(c Copy) bool { return c.Volume == volume && c.Node == node })
	if i < 0 {
		return Copy{}, false
	}
	return v.Disks[i], true
}

func (v View) listed(c Copy) bool {
	return slices.ContainsFunc(v.Rows, func(r Row) bool { return r.Shows(c) })
}

func (v View) trashed(c Copy) bool {
	return slices.ContainsFunc(v.Rows, func(r Row) bool { return r.Shows(c) && r.Health == Trashed })
}

// deadEnd reports whether a volume is Unavailable, and none of its rows has a command that attaches data.
func (v View) deadEnd(volume string) bool {
	unavailable := func(r Row) bool { return r.Volume == volume && r.Health == Unavailable && !r.Intact() }
	adoptable := func(r Row) bool { return r.Volume == volume && strings.HasPrefix(r.Command, "holt volume adopt ") }
	return slices.ContainsFunc(v.Rows, unavailable) && !slices.ContainsFunc(v.Rows, adoptable)
}

// isNew reports whether a volume rightly has no files yet. If it once had some, the ledger reports them as lost.
func (v View) isNew(volume string) bool {
	hasCopy := slices.ContainsFunc(v.Disks, func(c Copy) bool { return c.Volume == volume })
	return slices.Contains(v.NeverMounted, volume) && !hasCopy
}

// violations applies the rules that need no ledger.
func (v View) violations() (out []Violation) {
	for _, row := range v.Rows {
		if row.Health == Unknown {
			out = append(out, Violation{Stuck, row.Volume, "its health stays unknown; " + v.describe(row.Volume)})
		}
		for _, node := range row.Nodes {
			_, exists := v.Find(row.Volume, node)
			if row.Intact() && !exists && !v.isNew(row.Volume) {
				out = append(out, Violation{FalselyHealthy, row.Volume, node + " does not have its files; " + v.describe(row.Volume)})
			}
		}
	}
	for _, file := range slices.Sorted(maps.Keys(v.Backups)) {
		if v.Backups[file] == "" {
			out = append(out, Violation{UnreadableBackup, file, "neither the cluster's keys nor an exported ring opens it"})
		}
	}
	if v.TokenError != "" {
		out = append(out, Violation{DeadToken, "the service account's Secret", v.TokenError})
	}
	return out
}

// describe returns all evidence about a volume.
func (v View) describe(volume string) string {
	disks := slices.DeleteFunc(slices.Clone(v.Disks), func(c Copy) bool { return c.Volume != volume })
	rows := slices.DeleteFunc(slices.Clone(v.Rows), func(r Row) bool { return r.Volume != volume })
	return fmt.Sprintf("the disks have %v, and holt volume list shows %v", disks, rows)
}
