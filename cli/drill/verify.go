package drill

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/recovery"
)

// Report is the result of a drill. Each object of the backup counts in one of Read, Identity, Unserved, LeftOut and
// Problems.
type Report struct {
	Backup         backup.Header `json:"backup"`
	Servers        int           `json:"servers"`
	RestoreSeconds float64       `json:"restoreSeconds"`
	// Read counts, by resource, the objects that the API returned after the restore.
	Read map[string]int `json:"read"`
	// Identity counts the old cluster's CA, tokens and the like, which no restore brings back.
	Identity int `json:"identity"`
	// Unserved counts custom objects that were only decoded, because their version is not served.
	Unserved int `json:"unserved"`
	// LeftOut counts the records of volumes that were being erased and the unfinished runs of CronJobs, which no restore brings back.
	LeftOut  int      `json:"leftOut,omitempty"`
	Problems []string `json:"problems,omitempty"`

	// File is the backup's path or address, and Skipped explains why the newer ones in its location were not used.
	File    string   `json:"file,omitempty"`
	Skipped []string `json:"skipped,omitempty"`
	// Volumes, History and Images are present if they were checked. Their failures are in Problems too.
	Volumes []recovery.CheckedVolume `json:"volumes,omitzero"`
	History *recovery.CheckedHistory `json:"history,omitempty"`
	Images  *recovery.CheckedImages  `json:"images,omitempty"`

	dataProblems int
}

// readBackup decodes every object of the file.
func readBackup(path string, ring encryption.Ring, progress backup.Progress) (h backup.Header, objects []recovery.StoredObject, err error) {
	f, err := os.Open(path)
	if err != nil {
		return h, nil, err
	}
	defer f.Close()
	file, err := backup.Open(progress.File("decoding", f))
	if err != nil {
		return h, nil, err
	}
	body, err := file.Body(ring)
	if err != nil {
		return h, nil, err
	}
	objects, err = recovery.ListBackup(body)
	if err != nil {
		return h, nil, fmt.Errorf("%w: run the drill with holt %s, the version that wrote the backup", err, file.Holt)
	}
	return file.Header, objects, nil
}

// leftOut recognizes the objects that the restore has left out on purpose.
type leftOut struct {
	names map[string]bool
	// runs are the unfinished Jobs of CronJobs, as NAMESPACE/NAME. moreRuns is set if the answer had no room for all of them.
	runs     map[string]bool
	moreRuns bool
	// incomplete is set if the answer had no room for all names.
	incomplete bool
}

func newLeftOut(answer holtapi.RestoreAnswer) leftOut {
	plan := answer.Volumes
	l := leftOut{names: map[string]bool{}, incomplete: plan.Omitted[holtapi.EffectLeftOut] > 0}
	for _, effect := range plan.Effects {
		if effect.Kind == holtapi.EffectLeftOut {
			l.names[effect.Volume] = true
		}
	}
	l.runs = map[string]bool{}
	l.moreRuns = answer.OmittedJobs > 0
	for _, job := range answer.Jobs {
		l.runs[job.Namespace+"/"+job.Name] = job.LeftOut
	}
	return l
}

func (l leftOut) has(o recovery.StoredObject) bool {
	if o.Key.Resource == "jobs.batch" {
		return l.moreRuns || l.runs[o.Key.Namespace+"/"+o.Key.Name]
	}
	isRecord := slices.Contains([]string{"persistentvolumes", copies.Resource.Resource, "volumesnapshotcontents"}, o.Resource.Resource)
	return isRecord && (l.incomplete || l.names[o.Key.Name])
}

// verify checks that the API serves an object of the backup. A failed read or a different UID is added to r.Problems.
func (r *Report) verify(ctx context.Context, c *client.Client, o recovery.StoredObject, skipped leftOut) {
	switch {
	case recovery.KeptByRestore(o.Key):
		r.Identity++
	case o.Resource.Empty():
		r.Unserved++
	default:
		var got metav1.PartialObjectMetadata
		err := c.Get(ctx, o.Resource, o.Key.Namespace, o.Key.Name, &got)
		switch {
		case apierrors.IsNotFound(err) && skipped.has(o):
			r.LeftOut++
		case err != nil:
			r.Problems = append(r.Problems, fmt.Sprintf("%s: %v", o.Key, err))
		case got.UID != o.UID:
			r.Problems = append(r.Problems, fmt.Sprintf("%s: the restored object has the UID %s, but the backup has %s", o.Key, got.UID, o.UID))
		default:
			r.Read[o.Resource.GroupResource().String()]++
		}
	}
}

// Print writes the report as text.
func (r *Report) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	read := 0
	fmt.Fprintln(w, "RESOURCE\tREAD")
	for _, resource := range slices.Sorted(maps.Keys(r.Read)) {
		fmt.Fprintf(w, "%s\t%d\n", resource, r.Read[resource])
		read += r.Read[resource]
	}
	r.printVolumes(w)
	fmt.Fprintln(w)
	for _, reason := range r.Skipped {
		fmt.Fprintln(w, "Warning: skipped a newer backup:", reason)
	}
	fmt.Fprintf(w, "The backup taken at %s (revision %d) was restored in %.1f s.\n", r.Backup.Created.Format(time.RFC3339), r.Backup.Revision, r.RestoreSeconds)
	fmt.Fprintf(w, "%d of %d objects were read back. %d belong to the old cluster's identity, so a restore skips them.\n", read, r.Backup.Objects, r.Identity)
	if r.Unserved > 0 {
		fmt.Fprintf(w, "%d custom objects were decoded but not read back, because their API version is not served.\n", r.Unserved)
	}
	if r.LeftOut > 0 {
		fmt.Fprintf(w, "%d objects belong to volumes that were being erased or to unfinished runs of CronJobs, so a restore leaves them out.\n", r.LeftOut)
	}
	r.printHistory(w)
	if r.Images != nil {
		fmt.Fprintf(w, "%d of %d files of pushed images are intact (%s).\n", r.Images.Intact, r.Images.Files, formatBytes(r.Images.Bytes))
	}
	for _, problem := range r.Problems {
		fmt.Fprintln(w, "Problem:", problem)
	}
	if len(r.Problems) == 0 {
		fmt.Fprintln(w, "The drill passed, and its cluster is removed.")
	}
	return w.Flush()
}
