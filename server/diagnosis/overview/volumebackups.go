package overview

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/protection"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	// maxListedClaims bounds the list of backups, and the list of restores.
	maxListedClaims = 50
	// maxNamedClaims bounds the names in a warning about several claims.
	maxNamedClaims = 3

	volumeBackupsObject = "cluster/volume-backups"
	listVolumeBackups   = "holt volume backups"
)

// checkVolumeBackups sums up the backups and restores of claims, and warns once for each cause.
func checkVolumeBackups(r *Result, in Input) {
	cluster := protection.Read(in.View)
	if cluster.Enabled {
		r.VolumeBackups = holtapi.BackupSummary{Enabled: true, Location: cluster.Settings.Location,
			IntervalSeconds: int64(cluster.Settings.Interval.Seconds()), States: map[volumebackup.State]int{}}
	} else {
		r.VolumeBackups.NotBackedUp = countEligibleClaims(in)
	}

	var backups, restores worstClaims
	var concerns []protection.Concern // in the order of their first claims
	affected := map[protection.Concern][]*corev1.PersistentVolumeClaim{}
	for claim, verdict := range cluster.All(in.Now) {
		switch verdict.State {
		case volumebackup.Restoring:
			r.Restores.Count++
			r.Restores.RestoredBytes = addBytes(r.Restores.RestoredBytes, verdict.RestoredBytes)
			r.Restores.TotalBytes = addBytes(r.Restores.TotalBytes, verdict.TotalBytes)
			restores.add(restoreRank(verdict), protection.Describe(claim, verdict))
		case volumebackup.Excluded:
			r.VolumeBackups.States[verdict.State]++
		default:
			r.VolumeBackups.States[verdict.State]++
			backups.add(backupRank(verdict), protection.Describe(claim, verdict))
		}
		for _, concern := range protection.Concerns(verdict) {
			if affected[concern] == nil {
				concerns = append(concerns, concern)
			}
			affected[concern] = append(affected[concern], claim)
		}
	}
	r.VolumeBackups.Claims = backups.list()
	r.Restores.Claims = restores.list()

	if problem := cluster.Settings.Problem; problem != "" {
		reason := problem
		for _, concern := range concerns {
			if concern.Reason == problem {
				reason += "; as a result, " + concern.Summary + " for " + countClaims(len(affected[concern]))
			}
		}
		r.add(holtapi.SeverityWarning, "", volumeBackupsObject, reason, listVolumeBackups+" -A")
	}
	if problem := cluster.Settings.PointProblem; problem != "" {
		r.add(holtapi.SeverityWarning, "", volumeBackupsObject, problem, "holt namespace backups -A")
	}
	for _, concern := range concerns {
		if cluster.Settings.Problem != "" && concern.Reason == cluster.Settings.Problem {
			continue
		}
		first := affected[concern][0]
		p := r.addConcern(concern, affected[concern])
		if in.BackupOutput != nil && concern.Reason == cluster.Judge(first, in.Now).Reason {
			p.Output = in.BackupOutput(first)
		}
	}
}

// countEligibleClaims counts the claims that the leader would back up.
func countEligibleClaims(in Input) (count int) {
	for claim := range list[*corev1.PersistentVolumeClaim](in.View, volumeutil.Claims) {
		if state, _ := volumebackup.Exclusion(claim, volumeutil.Volume(in.View, claim.Spec.VolumeName)); state == "" {
			count++
		}
	}
	return count
}

// addBytes stops short of an overflow, because tenants can write the numbers.
func addBytes(sum, more int64) int64 { return sum + min(more, math.MaxInt64-sum) }

// addConcern adds one warning for the claims, which are sorted by namespace. If they share a namespace, the warning belongs to
// the first claim, so that the console shows it to the namespace's users.
func (r *Result) addConcern(concern protection.Concern, claims []*corev1.PersistentVolumeClaim) *problem {
	first := claims[0]
	object := "persistentvolumeclaim/" + first.Name
	switch {
	case len(claims) == 1:
		return r.add(holtapi.SeverityWarning, first.Namespace, object, holtapi.Joined(concern.Summary, concern.Reason), "holt why "+object)
	case claims[len(claims)-1].Namespace == first.Namespace:
		reason := fmt.Sprintf("%s for this PVC and %d more: %s", concern.Summary, len(claims)-1, concern.Reason)
		return r.add(holtapi.SeverityWarning, first.Namespace, object, reason, listVolumeBackups)
	default:
		reason := fmt.Sprintf("%s for %d PVCs: %s (%s)", concern.Summary, len(claims), concern.Reason, nameClaims(claims))
		return r.add(holtapi.SeverityWarning, "", volumeBackupsObject, reason, listVolumeBackups+" -A")
	}
}

func countClaims(n int) string {
	if n == 1 {
		return "1 PVC"
	}
	return fmt.Sprintf("%d PVCs", n)
}

func nameClaims(claims []*corev1.PersistentVolumeClaim) string {
	var names []string
	for _, claim := range claims[:min(len(claims), maxNamedClaims)] {
		names = append(names, claim.Namespace+"/"+claim.Name)
	}
	text := strings.Join(names, ", ")
	if more := len(claims) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// backupRank is lowest for the claims that are most at risk.
func backupRank(p volumebackup.Protection) int {
	switch {
	case p.State == volumebackup.Overdue:
		return 0
	case p.State == volumebackup.Unprotected:
		return 1
	case p.State == volumebackup.Failing:
		return 2
	case p.Warning != "":
		return 3
	case p.State == volumebackup.Waiting:
		return 4
	}
	return 5
}

// restoreRank puts the failing restores first, and those that have not begun last.
func restoreRank(p volumebackup.Protection) int {
	switch {
	case p.RestoreFailing():
		return 0
	case p.Reason == "":
		return 1
	}
	return 2
}

// worstClaims keeps the maxListedClaims claims with the lowest ranks, without sorting all of them. Within a rank, the oldest
// backup comes first.
type worstClaims []rankedClaim

type rankedClaim struct {
	rank  int
	claim holtapi.ClaimBackup
}

func (w *worstClaims) add(rank int, claim holtapi.ClaimBackup) {
	added := rankedClaim{rank, claim}
	at, _ := slices.BinarySearchFunc(*w, added, func(a, b rankedClaim) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), a.claim.LastGood.Compare(b.claim.LastGood),
			cmp.Compare(a.claim.Namespace, b.claim.Namespace), cmp.Compare(a.claim.Name, b.claim.Name))
	})
	all := slices.Insert(*w, at, added)
	*w = all[:min(len(all), maxListedClaims)]
}

func (w worstClaims) list() []holtapi.ClaimBackup {
	var claims []holtapi.ClaimBackup
	for _, ranked := range w {
		claims = append(claims, ranked.claim)
	}
	return claims
}
