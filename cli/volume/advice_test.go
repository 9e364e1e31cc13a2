package volume

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

func TestNextSteps(t *testing.T) {
	testkit.Slow(t)
	runScenes(t, map[string]func(*scene){
		"adopting from a node that is not Ready": func(s *scene) {
			s.locked(func() { s.down = "a" })
			s.wantRejected(s.adopt(Adoption{Node: "a"}), "start the machine")
			s.report("a", s.data("replicated"))
			s.wantRejected(s.adopt(Adoption{Node: "a"}), "start the machine")
			s.report("a", s.data("local"))
			s.report("b", s.data("local"))
			s.wantRejected(s.adopt(Adoption{Node: "a"}), "use --node to choose the data on node b,")
			s.wantRejected(s.adopt(Adoption{Node: "z"}), "no node z")
		},
		"a deleted namespace whose objects were not saved": (*scene).bringBackVolumes,
		"a move onto other data":                           (*scene).moveOntoOtherData,
		"several volumes stay": func(s *scene) {
			other := s.data("local")
			other.Volume = s.useOther()
			s.report("a", s.data("local"))
			testkit.Must(s.t, s.Adopt(s.context(), Adoption{Volume: s.name, Namespace: s.name, Claim: "second"}))
			s.lose("a")
			s.locked(func() { s.reports["c"] = volumedata.Report{Missing: []string{other.Volume}} })
			s.report("b", s.data("local"), other)
			want := fmt.Sprintf("\n  claim %s/data\n  claim %[1]s/second\n", s.name)
			if err := s.reportLeftovers(s.context(), "b"); !strings.Contains(fmt.Sprint(err), want) {
				s.t.Errorf("got %v", err)
			}
		},
		"a full disk": (*scene).adoptOnAFullDisk,
		"replacing data without access to the nodes": func(s *scene) {
			s.use(s.data("local"), "a")
			claim := s.boundClaim()
			s.locked(func() { s.denied = true })
			testkit.Must(s.t, s.replacing(s.context(), claim, func() error { return nil }))
			if !strings.Contains(s.notes.String(), "a cluster administrator may find its old data") {
				s.t.Errorf("the notes are %q", s.notes.String())
			}
		},
		"an import into a Pending claim without access to agents": func(s *scene) {
			s.pendingClaim(func(*corev1.PersistentVolumeClaimSpec) {})
			s.wantImportForbidden()
		},
		"an import into a lost volume without access to agents": func(s *scene) {
			s.use(s.data("local"), "a")
			s.lose("a")
			s.wantImportForbidden()
		},
	})
}

func (s *scene) bringBackVolumes() {
	data := trashed(s.data("local"))
	data.Namespace = "gone"
	s.report("a", data)
	taken := time.Now().Add(-time.Hour)
	backups := []holtapi.BackedUpClaim{
		{Name: "data", Backups: []holtapi.VolumeBackup{{ID: "older", Taken: taken}}},
		{Name: "dumped", Backups: []holtapi.VolumeBackup{{ID: "dump", Taken: taken, Dump: true}}},
		{Name: "erased", Backups: []holtapi.VolumeBackup{{ID: "bad", Taken: taken, Damaged: true}, {ID: "good", Taken: taken}}},
	}
	listBackups := func(r *http.Request, _ []byte) (any, error) {
		if r.URL.Path == holtapi.PathVolumeBackups {
			return backups, nil
		}
		return nil, nil
	}
	s.locked(func() { s.intercept = listBackups })
	lines, err := s.CommandsToBringBack(s.context(), "gone")
	testkit.Must(s.t, err)
	commands := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return strings.HasPrefix(line, "#") })
	want := []string{"holt volume adopt " + s.name + " data -n gone --node a", "holt volume restore erased -n gone --backup good"}
	if !slices.Equal(commands, want) || !strings.Contains(fmt.Sprint(lines), "holt volume restore dumped -n gone --backup dump") {
		s.t.Errorf("got:\n%s", strings.Join(lines, "\n"))
	}
}

func (s *scene) moveOntoOtherData() {
	s.use(s.data("local"), "a")
	discard := "\n  holt volume discard " + s.name + " --node b"
	empty := "\n  holt volume trash empty " + s.name + " --node b"
	discarded := trashed(s.data("local"))
	discarded.Discarded = true
	wantEnding := func(data volumedata.Data, want string) {
		s.t.Helper()
		s.report("b", data)
		if err := s.checkDisks(s.context(), s.stored(s.name), "b"); !strings.HasSuffix(fmt.Sprint(err), want) {
			s.t.Errorf("got %v, want the ending %q", err, want)
		}
	}
	testkit.Must(s.t, s.TurnTrashOn(s.context(), volumedata.DefaultKeep))
	wantEnding(s.data("local"), ":"+discard+empty)
	wantEnding(trashed(s.data("local")), ":"+discard+empty)
	wantEnding(discarded, ":"+empty)

	testkit.Must(s.t, s.TurnTrashOff(s.context()))
	wantEnding(s.data("local"), ":"+discard)
	wantEnding(trashed(s.data("local")), ":"+discard)
	wantEnding(discarded, ":"+empty)

	s.locked(func() { s.down = "a" })
	wantEnding(s.data("local"), "until node a has confirmed that it has the volume; see holt volume list")
}

func (s *scene) adoptOnAFullDisk() {
	s.useOther()
	old := s.boundClaim()
	s.report("a", s.data("local"))
	rejections := 0
	rejectNamespaceWrites := func(r *http.Request, _ []byte) (any, error) {
		if r.Method != http.MethodPatch || r.URL.Path != "/api/v1/namespaces/"+s.name {
			return nil, nil
		}
		rejections++
		if rejections > 1 {
			return nil, nil // let a command that retries succeed, so that the test fails right away
		}
		return nil, &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure,
			Code: http.StatusInsufficientStorage, Message: "the disk is full on one"}}
	}
	s.locked(func() { s.intercept = rejectNamespaceWrites })
	err := s.adopt(Adoption{Replace: true})
	if !strings.Contains(fmt.Sprint(err), "the disk is full on one") || s.boundClaim().UID != old.UID {
		s.t.Fatalf("got %v and the claim %+v", err, s.boundClaim())
	}
	testkit.Must(s.t, s.adopt(Adoption{Replace: true}))
	s.wantBound("a")
}

// wantImportForbidden checks that a user who lacks only nodes/proxy leaves the claim "data" as it is.
func (s *scene) wantImportForbidden() {
	denyProxy := func(r *http.Request, body []byte) (any, error) {
		if strings.HasSuffix(r.URL.Path, accessReviews.Resource) && bytes.Contains(body, []byte("proxy")) {
			return authorizationv1.SelfSubjectAccessReview{}, nil
		}
		return nil, nil
	}
	s.locked(func() { s.intercept = denyProxy })
	old := s.boundClaim()
	err := s.Import(s.context(), Import{Namespace: s.name, Claim: "data", Node: "a", Archive: strings.NewReader("")})
	if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), `cannot update resource "nodes/proxy"`) {
		s.t.Errorf("got %v", err)
	}
	if claim := s.boundClaim(); claim.UID != old.UID || claim.Annotations[transfer.IncompleteAnnotation] != "" {
		s.t.Errorf("the claim has changed to %+v", claim)
	}
}

func TestTheListOfVolumesThatStayIsBounded(t *testing.T) {
	err := errDataStays("a", strings.Fields(strings.Repeat("pvc-1 ", 23)))
	if strings.Count(err.Error(), "pvc-1") != 20 || !strings.Contains(err.Error(), "and 3 more") {
		t.Error(err)
	}
}
