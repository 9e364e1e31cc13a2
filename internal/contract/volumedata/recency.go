package volumedata

import (
	"fmt"
	"strings"
	"time"
)

// Recency says how a piece of unused data compares with the other unused data of the same claim.
type Recency string

// The values of Recency. It is empty if a claim has only one piece of unused data.
const (
	// UsedLast data was in use after all the other pieces.
	UsedLast Recency = "UsedLast"
	// Older data had lost its claim while another piece was still in use.
	Older Recency = "Older"
	// Undecided data may or may not have been in use last.
	Undecided Recency = "Undecided"
)

// UnusedSince returns when the data lost its claim, or the zero time if that is unknown. Unless exact is set, the data may
// have lost it earlier, for example while its node was down.
func (d Data) UnusedSince() (since time.Time, exact bool) {
	switch {
	case d.Outdated: // pods stopped using it at some time before the restore that made it the claim's volume again
		return time.Time{}, false
	case !d.Released.IsZero():
		return d.Released, true
	case !d.RecordDeleted.IsZero():
		return d.RecordDeleted, true
	case !d.Unclaimed.IsZero():
		return d.Unclaimed, false
	}
	return d.Deleted, d.InTrash() && !d.Discarded
}

// History says how and when the data lost its claim. It is empty if that is unknown.
func (d Data) History() string {
	var events []string
	since, exact := d.UnusedSince()
	switch {
	case d.Outdated:
		events = append(events, "an OUTDATED copy, because the volume was last used on another node")
	case !d.Released.IsZero():
		events = append(events, "lost its PVC at "+formatTime(since))
	case exact:
		events = append(events, "deleted at "+formatTime(since)+" while it was the PVC's volume")
	case !d.Unclaimed.IsZero():
		events = append(events, "unclaimed since "+formatTime(since)+" or earlier")
	}
	if d.WasDiscarded() {
		events = append(events, "discarded at "+formatTime(d.Deleted))
	}
	return strings.Join(events, ", and ")
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// piece identifies data that is adopted as a whole. node is empty for the replicas of a volume.
type piece struct{ namespace, claim, volume, node string }

func pieceOf(f Found) piece {
	p := piece{namespace: f.Namespace, claim: f.Claim, volume: f.Volume, node: f.Node}
	if f.IsReplica() {
		p.node = ""
	}
	return p
}

// lastUse bounds the time at which a piece lost its claim.
type lastUse struct {
	earliest, latest time.Time
	// unbounded is set if latest does not cover all replicas.
	unbounded bool
}

func (u lastUse) with(d Data) lastUse {
	since, exact := d.UnusedSince()
	if since.IsZero() {
		u.unbounded = true
	}
	if since.After(u.latest) {
		u.latest = since
	}
	if exact && since.After(u.earliest) {
		u.earliest = since
	}
	return u
}

// Rank is the place of one piece among the unused data of its claim. It is zero if the claim has no other piece.
type Rank struct {
	Recency Recency
	// Candidates counts the pieces, including this one.
	Candidates int
	// newer is a piece that was in use after an Older one.
	newer piece
}

// Ranking compares the unused data of each claim.
type Ranking struct{ ranks map[piece]Rank }

// NewRanking compares the unused data of a cluster, and its retained volumes that have no claim.
func NewRanking(unused []Found, retained []Volume) Ranking {
	byClaim := map[string]map[piece]lastUse{}
	add := func(f Found) {
		if f.Claim == "" || f.Image != nil && f.Image.Snapshot {
			return
		}
		claim := f.Namespace + "/" + f.Claim
		if byClaim[claim] == nil {
			byClaim[claim] = map[piece]lastUse{}
		}
		p := pieceOf(f)
		byClaim[claim][p] = byClaim[claim][p].with(f.Data)
	}
	for _, f := range unused {
		add(f)
	}
	for _, v := range retained {
		add(v.AsFound())
	}
	r := Ranking{ranks: map[piece]Rank{}}
	for _, pieces := range byClaim {
		if len(pieces) > 1 {
			r.rank(pieces)
		}
	}
	return r
}

// rank compares the pieces of one claim.
func (r Ranking) rank(pieces map[piece]lastUse) {
	var newest piece
	var inUseAt time.Time
	for p, use := range pieces {
		winsTie := use.earliest.Equal(inUseAt) && p.String() < newest.String() // keeps the messages stable
		if use.earliest.After(inUseAt) || winsTie {
			newest = p
			inUseAt = use.earliest
		}
	}
	var rest []piece
	for p, use := range pieces {
		if !use.unbounded && use.latest.Before(inUseAt) {
			r.ranks[p] = Rank{Recency: Older, Candidates: len(pieces), newer: newest}
		} else {
			rest = append(rest, p)
		}
	}
	recency := Undecided
	if len(rest) == 1 {
		recency = UsedLast
	}
	for _, p := range rest {
		r.ranks[p] = Rank{Recency: recency, Candidates: len(pieces)}
	}
}

func (p piece) String() string {
	if p.node == "" {
		return p.volume
	}
	return p.volume + " on " + p.node
}

// Of returns the rank of some data.
func (r Ranking) Of(f Found) Rank { return r.ranks[pieceOf(f)] }

// Retained reports whether the volume has outlived its claim, and is not being deleted.
func (v Volume) Retained() bool {
	beingDeleted := v.PV != nil && v.PV.DeletionTimestamp != nil || v.Record != nil && v.Record.DeletionTimestamp != nil
	return v.Exists() && !v.snapshot() && !beingDeleted && v.Claim() == nil && v.AsFound().Retain
}

// AsFound describes a volume, which must exist, as data without a node.
func (v Volume) AsFound() Found {
	var label Label
	if v.PV != nil {
		label = LabelOf(v.PV)
	} else {
		label = LabelOfRecord(v.Record)
	}
	label.Outdated = v.LastUsedOn() != ""
	return Found{Data: Data{Volume: v.Name, Label: label}}
}

// Explain adds the rank to the reason and the next step of some data.
func (r Rank) Explain(reason, next string) (rankedReason, rankedNext string) {
	var remark, advice string
	switch r.Recency {
	case UsedLast:
		remark = fmt.Sprintf("used last of %d candidates for its PVC", r.Candidates)
		advice = fmt.Sprintf("this is the one that its PVC used last, of %d candidates", r.Candidates)
	case Older:
		remark = fmt.Sprintf("OLDER, and not the one used last of %d candidates for its PVC", r.Candidates)
		advice = fmt.Sprintf("this data is OLDER, because its PVC used %s after it", r.newer)
	case Undecided:
		remark = fmt.Sprintf("one of %d candidates for its PVC, and it is UNKNOWN which was used last", r.Candidates)
		advice = fmt.Sprintf("it is UNKNOWN which of %d candidates its PVC used last, so check the content before you rely on it", r.Candidates)
	default:
		return reason, next
	}
	return remark + ": " + reason, advice + "; " + next
}
