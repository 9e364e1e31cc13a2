package volume

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
)

// Row describes one volume, or data on a node that no volume uses.
type Row struct {
	Namespace string   `json:"namespace,omitempty"`
	Claim     string   `json:"claim,omitempty"`
	Volume    string   `json:"volume"`
	Class     string   `json:"class"`
	Nodes     []string `json:"nodes"`
	Bytes     int64    `json:"bytes"`
	// UsedBytes is known for data in the trash, and while a pod has the volume mounted and its node answers.
	UsedBytes *uint64       `json:"usedBytes,omitempty"`
	Pods      []string      `json:"pods,omitempty"`
	Health    copies.Health `json:"health"`
	Note      string        `json:"note,omitempty"`
	// Next is the next step, and Command carries it out. See volumedata.Verdict.
	Next    string `json:"next,omitempty"`
	Command string `json:"command,omitempty"`
	// FormerNamespace and FormerClaim say which claim the data belonged to, if it has none now.
	FormerNamespace string `json:"formerNamespace,omitempty"`
	FormerClaim     string `json:"formerClaim,omitempty"`
	// Expires is the earliest time at which data leaves the trash, unless its node runs short of space.
	Expires time.Time `json:"expires,omitzero"`
	// Deleted is when the data went to the trash. Discarded is set if it had lost its claim before that.
	Deleted   time.Time `json:"deleted,omitzero"`
	Discarded bool      `json:"discarded,omitempty"`
	// UnusedSince is when the data lost its claim, or when its node noticed that.
	UnusedSince time.Time `json:"unusedSince,omitzero"`
	// Candidates counts the pieces of unused data that compete for one claim, if there are several. Recency compares this one
	// with the others, but not with the data that the claim has now.
	Candidates int                `json:"candidates,omitempty"`
	Recency    volumedata.Recency `json:"recency,omitempty"`
}

// List returns the volumes of the classes local, sized and replicated, and the data on the nodes that no volume uses. An empty
// node means all nodes.
func (c Cluster) List(ctx context.Context, node string) ([]Row, error) {
	// Read the reports before the records. In the other order, a new volume could look like data without a record.
	disks, err := c.survey(ctx)
	if err != nil {
		return nil, err
	}
	all, err := c.storedOn(ctx, "")
	if err != nil {
		return nil, err
	}
	users, err := c.users(ctx)
	if err != nil {
		return nil, err
	}
	claims := c.claimsByName(ctx)
	disks.Disks = disks.In(c.surroundings(ctx, all, claims))

	rows, ranking := unusedRows(disks, all)
	mountedOn := map[string]bool{}
	for _, v := range all {
		if v.snapshot() {
			c.noteIfLost(disks, v, node)
			continue
		}
		row := v.row(disks, claims)
		if v.records().Retained() && !disks.filesAreGone(v) {
			row.showRetained(v.records().AsFound(), ranking)
		}
		row.showImport(claims[row.key()])
		row.Pods = users[row.key()]
		if row.Pods != nil && disks.Ready(v.node()) && row.isOn(node) {
			mountedOn[v.node()] = true
		}
		rows = append(rows, row)
	}
	rows = slices.DeleteFunc(rows, func(row Row) bool { return !row.isOn(node) })
	if node != "" && !disks.Exists(node) && len(rows) == 0 {
		return nil, errNoNode(node)
	}

	// If a node does not answer, usage prints a note, and UsedBytes stays nil for its volumes.
	used := c.usage(ctx, slices.Collect(maps.Keys(mountedOn)))
	for i := range rows {
		rows[i].UsedBytes = cmp.Or(rows[i].UsedBytes, used[rows[i].key()])
	}
	slices.SortStableFunc(rows, compareRows)
	c.noteIncompleteReports(disks)
	return rows, nil
}

// compareRows orders rows by their claim. The unused data of one claim stays together, and what was in use last comes first.
func compareRows(a, b Row) int {
	return cmp.Or(
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Claim, b.Claim),
		cmp.Compare(a.FormerNamespace, b.FormerNamespace),
		cmp.Compare(a.FormerClaim, b.FormerClaim),
		a.Recency.Compare(b.Recency),
		b.UnusedSince.Compare(a.UnusedSince),
	)
}

// noteIfLost reports a volume snapshot whose data is missing, because a snapshot has no row. An empty node means any node.
func (c Cluster) noteIfLost(disks survey, v stored, node string) {
	selected := node == "" || v.isOn(node)
	if selected && !v.beingDeleted() && disks.Lost(v.records()) {
		c.notef("The %s is Unavailable, because %s", v, explain(disks.Health(v.records())))
	}
}

// users returns the names of the pods that use each claim.
func (c Cluster) users(ctx context.Context) (map[nodestats.ClaimRef][]string, error) {
	all, err := list[corev1.Pod](ctx, c.API, pods, "", "")
	users := map[nodestats.ClaimRef][]string{}
	for _, pod := range all {
		if podrules.HasEnded(&pod) || pod.Spec.NodeName == "" {
			continue
		}
		for _, claim := range podrules.VolumeClaims(&pod) {
			key := nodestats.ClaimRef{Namespace: pod.Namespace, Name: claim}
			users[key] = append(users[key], pod.Name)
		}
	}
	return users, err
}

// claimIndex has claims by their namespace and name. It is nil if they are unknown.
type claimIndex map[nodestats.ClaimRef]*corev1.PersistentVolumeClaim

// of returns the claim that ref points to. Both may be nil.
func (c claimIndex) of(ref *corev1.ObjectReference) *corev1.PersistentVolumeClaim {
	if ref == nil {
		return nil
	}
	return c[nodestats.ClaimRef{Namespace: ref.Namespace, Name: ref.Name}]
}

// claimsByName returns all claims. If they cannot be listed, it prints a note and returns nil, because the rest of the list
// is still useful.
func (c Cluster) claimsByName(ctx context.Context) claimIndex {
	all, err := list[corev1.PersistentVolumeClaim](ctx, c.API, claims, "", "")
	if err != nil {
		c.notef("Unfinished imports are not shown: %v", err)
		return nil
	}
	byName := claimIndex{}
	for _, claim := range all {
		byName[nodestats.ClaimRef{Namespace: claim.Namespace, Name: claim.Name}] = &claim
	}
	return byName
}

// noteIncompleteReports says which nodes may have data that their reports do not show.
func (c Cluster) noteIncompleteReports(disks survey) {
	for _, node := range disks.Nodes() {
		report, _ := disks.Report(node)
		if report.Omitted > 0 {
			c.notef("Node %s has %d more unused volumes than its Node can list. To see them, start or upgrade its agent.", node, report.Omitted)
		}
		if report.Problem != "" {
			c.notef("Node %s cannot check all of its disk: %s", node, report.Problem)
		}
	}
}

func (r Row) key() nodestats.ClaimRef {
	return nodestats.ClaimRef{Namespace: r.Namespace, Name: r.Claim}
}

// isOn reports whether the row has a copy on the node. An empty node means any node.
func (r Row) isOn(node string) bool { return node == "" || slices.Contains(r.Nodes, node) }

// addNote puts a remark in front of the note.
func (r *Row) addNote(remark string) { r.Note = strings.TrimSuffix(remark+"; "+r.Note, "; ") }

func (r *Row) setVerdict(verdict volumedata.Verdict) {
	r.Health = verdict.Health
	r.Note = verdict.Reason
	r.Next = verdict.Next
	r.Command = verdict.Command
}

// showRank says how the row's data compares with the other unused data of its former claim.
func (r *Row) showRank(f volumedata.Found, ranking volumedata.Ranking) {
	rank := ranking.Of(f)
	r.UnusedSince, _ = f.UnusedSince()
	r.Candidates = rank.Candidates
	r.Recency = rank.Recency
	r.Note, r.Next = rank.Explain(r.Note, r.Next)
}

// showRetained completes the row of a retained volume that has no claim.
func (r *Row) showRetained(f volumedata.Found, ranking volumedata.Ranking) {
	history := f.History()
	if history != "" {
		r.Note += "; " + history
	}
	r.showRank(f, ranking)
}

// showImport reports an unfinished import or restore into the row's claim, which may be nil. The row gets no command,
// because the import may still be running.
func (r *Row) showImport(claim *corev1.PersistentVolumeClaim) {
	if !volumedata.ImportUnfinished(claim) {
		return
	}
	r.Health = volumebackup.HealthOfClaim(claim, r.Health)
	if volumebackup.IsRestoring(claim) {
		r.addNote("it is being restored from a backup, so its pods have to wait")
		r.Next = cmp.Or(r.Next, "wait; holt why shows the claim's progress")
		return
	}
	r.addNote("an import has not finished, so no pod can use the claim")
	r.Next = cmp.Or(r.Next, "unless the import is still running, run holt volume import again")
}

// showClaim puts the volume's claim into the row, unless the volume is only reserved for a claim that does not have it. Such a
// row would repeat the name, the pods and the usage of another row, or show a claim that does not exist.
func (r *Row) showClaim(v stored, claims claimIndex) {
	ref := v.claim()
	claim := claims.of(ref)
	isOnlyReserved := claims != nil && v.pv.Status.Phase != corev1.VolumeBound
	reserved := "it is reserved for PVC " + ref.Namespace + "/" + ref.Name
	switch {
	case isOnlyReserved && claim == nil:
		r.Health = copies.Unavailable
		r.addNote(reserved + ", which does not exist")
	case isOnlyReserved && claim.Spec.VolumeName != "" && claim.Spec.VolumeName != v.name:
		r.Health = copies.Unavailable
		r.addNote(reserved + ", which has volume " + claim.Spec.VolumeName)
	default:
		r.Namespace = ref.Namespace
		r.Claim = ref.Name
	}
}

func (r Row) formerKey() nodestats.ClaimRef {
	return nodestats.ClaimRef{Namespace: r.FormerNamespace, Name: r.FormerClaim}
}

func (v stored) row(disks survey, claims claimIndex) Row {
	row := Row{Volume: v.name, Nodes: v.nodes()}
	verdict := disks.HealthForPods(v.records(), claims.of(v.claim()))
	row.setVerdict(verdict)
	var label volumedata.Label
	if v.pv != nil {
		label = volumedata.LabelOf(v.pv)
		row.Class = v.pv.Spec.StorageClassName
		row.Bytes = label.Bytes
	} else {
		label = volumedata.LabelOfRecord(v.record)
		row.Class = label.Class
		row.Bytes = v.record.Spec.Request
	}
	adopt := fmt.Sprintf("holt volume adopt %s %s -n %s", v.name, cmp.Or(label.Claim, "CLAIM"), cmp.Or(label.Namespace, "NAMESPACE"))
	if ref := v.claim(); ref != nil {
		row.showClaim(v, claims)
		unfinished := v.pv.Annotations[adoptingAnnotation] != ""
		if unfinished {
			row.addNote("an adoption has not finished")
		}
		if (unfinished || row.Claim == "") && !disks.Lost(v.records()) {
			row.Next = "finish attaching it to PVC " + ref.Namespace + "/" + ref.Name
			row.Command = volumedata.ReplaceIfTaken(adopt, v.name, claims.of(ref))
		}
		return row
	}

	row.FormerNamespace = label.Namespace
	row.FormerClaim = label.Claim
	former := claims[row.formerKey()]
	isBeingProvisioned := former != nil && former.Spec.VolumeName == "" && v.name == "pvc-"+string(former.UID)
	switch {
	case v.beingDeleted():
		row.addNote("it is being deleted")
		return row
	case v.pv == nil && v.record.Spec.Capacity == 0 && v.record.Spec.Source != "":
		row.addNote("it is being copied from " + v.record.Spec.Source)
		return row
	case v.pv == nil && isBeingProvisioned:
		row.addNote("it has no PersistentVolume yet")
		return row
	case v.pv == nil:
		row.addNote("it has no PersistentVolume")
	default:
		row.addNote("it was retained, and has no PVC")
	}
	if label.Incomplete {
		row.Health = copies.Unavailable
		row.Note += "; an import into it has not finished"
	}
	attach := "attach it to a PVC, or remove it with holt volume discard " + v.name
	switch {
	case row.Next == "":
		row.Next = attach
		row.Command = adopt
	case verdict.ResolvesItself && row.Command == "" && !disks.Lost(v.records()): // such as replicas that were just adopted
		row.Next = attach + "; meanwhile, " + row.Next
		row.Command = adopt
	}
	row.Next, row.Command = disks.Offer(v.records().AsFound(), row.Next, row.Command)
	return row
}

// unusedRows returns a row for each directory and disk image that the records do not use. The ranking also covers the
// retained volumes.
func unusedRows(disks survey, all []stored) ([]Row, volumedata.Ranking) {
	byName := map[string]stored{}
	var records []volumedata.Volume
	for _, v := range all {
		byName[v.name] = v
		records = append(records, v.records())
	}
	var unused []volumedata.Found
	rows := []Row{}
	for _, name := range disks.Names() {
		v := byName[name]
		v.name = name
		for _, f := range disks.Unused(v.records()) {
			row := Row{Volume: name, Class: f.Class, Nodes: []string{f.Node}, Bytes: f.Bytes,
				FormerNamespace: f.Namespace, FormerClaim: f.Claim, Expires: f.Expires, Deleted: f.Deleted, Discarded: f.WasDiscarded()}
			if f.Image != nil {
				row.Bytes = f.Image.Size
			}
			if f.Used > 0 {
				row.UsedBytes = new(uint64(f.Used))
			}
			row.setVerdict(disks.Judge(v.records(), f))
			rows = append(rows, row)
			unused = append(unused, f)
		}
	}
	ranking := disks.Rank(unused, records)
	for i, f := range unused {
		rows[i].showRank(f, ranking)
	}
	slices.SortStableFunc(rows, compareRows)
	return rows, ranking
}
