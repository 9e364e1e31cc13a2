package volumedata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Recency says how a piece of unused data compares with the other unused data of the same claim. The data that the claim
// has now is never part of the comparison, because a restore or an adoption may have given it older or empty data.
type Recency string

// The values of Recency. It is empty if a claim has only one piece of unused data.
const (
	// UsedLast data was in use after all the other pieces.
	UsedLast Recency = "UsedLast"
	// Older data had lost its claim while another piece was still in use, or is an outdated copy of its volume.
	Older Recency = "Older"
	// Undecided data may or may not have been in use last.
	Undecided Recency = "Undecided"
)

// Compare orders data so that what was in use last comes first. Data without a rank comes before all other data.
func (r Recency) Compare(other Recency) int {
	order := []Recency{UsedLast, Undecided, Older}
	return cmp.Compare(slices.Index(order, r), slices.Index(order, other))
}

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
	// outdated is set if the volume was in use on another node afterward.
	outdated bool
}

func (u lastUse) with(d Data) lastUse {
	u.outdated = u.outdated || d.Outdated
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

// Rank is the place of one piece among the pieces that it competes with. It is zero if there are no others.
type Rank struct {
	Recency Recency
	// Candidates counts the pieces, including this one.
	Candidates int
	// newer is a piece that was in use after an Older one. It is zero for an outdated copy.
	newer piece
	// present is the volume that the claim has now, or "".
	present string
	// sameVolume is set if the pieces are copies of a volume that has a claim.
	sameVolume bool
}

// Ranking compares the unused data of each claim.
type Ranking struct{ ranks map[piece]Rank }

// contest identifies the pieces that compete with each other. The copies of a volume that has a claim compete only among
// themselves, because that claim may need one of them, however long ago it was in use. Only then is volume set.
type contest struct{ namespace, claim, volume string }

// Rank compares the unused data of a cluster, along with those of its volumes that are retained and have data.
func (d Disks) Rank(unused []Found, volumes []Volume) Ranking {
	all := slices.Clone(unused)
	byName := map[string]Volume{}
	present := map[contest]string{}
	for _, v := range volumes {
		byName[v.Name] = v
		ref := v.Claim()
		switch {
		case !v.Exists():
		case v.Retained() && !d.Lost(v):
			all = append(all, v.AsFound())
		case ref != nil && v.PV.Status.Phase == corev1.VolumeBound:
			present[contest{namespace: ref.Namespace, claim: ref.Name}] = v.Name
		}
	}
	contests := map[contest][]Found{}
	for _, f := range all {
		v := byName[f.Volume]
		if v.LastUsedOn() != "" {
			f.Outdated = f.Node != v.LastUsedOn()
		}
		key := contest{namespace: f.Namespace, claim: f.Claim}
		if v.Claim() != nil {
			key = contest{volume: f.Volume}
		}
		isSnapshot := f.Image != nil && f.Image.Snapshot
		if !isSnapshot && (key.claim != "" || key.volume != "") {
			contests[key] = append(contests[key], f)
		}
	}
	r := Ranking{ranks: map[piece]Rank{}}
	for key, found := range contests {
		for p, rank := range compare(found) {
			rank.present = present[key]
			rank.sameVolume = key.volume != ""
			r.ranks[p] = rank
		}
	}
	return r
}

// WithoutOlder returns those copies of one volume that may have been in use last.
func WithoutOlder(found []Found) []Found {
	ranks := compare(found)
	return slices.DeleteFunc(slices.Clone(found), func(f Found) bool { return ranks[pieceOf(f)].Recency == Older })
}

// latestClaims returns, for each volume, the last time at which a record began to use one of these copies.
func latestClaims(found []Found) map[string]time.Time {
	latest := map[string]time.Time{}
	for _, f := range found {
		if !f.Outdated && f.Claimed.After(latest[f.Volume]) {
			latest[f.Volume] = f.Claimed
		}
	}
	return latest
}

// compare ranks the pieces that the data consists of. It returns nil unless there are several.
func compare(found []Found) map[piece]Rank {
	pieces := map[piece]lastUse{}
	hasLaterCopy := map[string]bool{}
	latestClaim := latestClaims(found)
	for _, f := range found {
		p := pieceOf(f)
		isSuperseded := !f.IsReplica() && !f.Claimed.IsZero() && f.Claimed.Before(latestClaim[f.Volume])
		f.Outdated = f.Outdated || isSuperseded
		pieces[p] = pieces[p].with(f.Data)
		hasLaterCopy[f.Volume] = hasLaterCopy[f.Volume] || !f.Outdated
	}
	if len(pieces) < 2 {
		return nil
	}
	var newest piece
	var inUseAt time.Time
	for p, use := range pieces {
		winsTie := use.earliest.Equal(inUseAt) && p.String() < newest.String() // keeps the messages stable
		if use.earliest.After(inUseAt) || winsTie {
			newest = p
			inUseAt = use.earliest
		}
	}
	ranks := map[piece]Rank{}
	var rest []piece
	recency := UsedLast
	for p, use := range pieces {
		switch {
		case use.outdated:
			ranks[p] = Rank{Recency: Older, Candidates: len(pieces)}
			if !hasLaterCopy[p.volume] { // nothing says how it compares with the other volumes
				recency = Undecided
			}
		case !use.unbounded && use.latest.Before(inUseAt):
			ranks[p] = Rank{Recency: Older, Candidates: len(pieces), newer: newest}
		default:
			rest = append(rest, p)
		}
	}
	if len(rest) > 1 {
		recency = Undecided
	}
	for _, p := range rest {
		ranks[p] = Rank{Recency: recency, Candidates: len(pieces)}
	}
	return ranks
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

// Remark describes the rank in a few words. It is empty for the zero Rank.
func (r Rank) Remark() string {
	prefix := ""
	candidates := fmt.Sprintf("%d candidates for its PVC", r.Candidates)
	switch {
	case r.sameVolume:
		candidates = fmt.Sprintf("%d unused copies of this volume", r.Candidates)
	case r.present != "":
		prefix = "its PVC has volume " + r.present + " now, and this data is "
		candidates = fmt.Sprintf("%d other candidates", r.Candidates)
	}
	switch {
	case r.Recency == UsedLast && prefix != "":
		return prefix + "the most recently used of " + candidates
	case r.Recency == UsedLast:
		return "used last of " + candidates
	case r.Recency == Older:
		return prefix + "OLDER, and one of " + candidates
	case r.Recency == Undecided:
		return prefix + "one of " + candidates + ", and it is UNKNOWN which of them was used last"
	}
	return ""
}

// Explain adds the rank to the reason and the next step of some data.
func (r Rank) Explain(reason, next string) (rankedReason, rankedNext string) {
	advice := r.Remark()
	switch {
	case r.Recency == "":
		return reason, next
	case r.Recency == Undecided:
		advice += ", so check the content before you rely on it"
	case r.Recency == Older && r.newer == piece{}:
		advice = "this data is OLDER, because its volume was last used on another node"
	case r.Recency == Older:
		advice = fmt.Sprintf("this data is OLDER, because its PVC used %s after it", r.newer)
	}
	return r.Remark() + ": " + reason, advice + "; " + next
}
