package volumebackup

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// fixture is a bound claim with a sized volume, in a cluster that has taken hourly backups for a day.
type fixture struct {
	claim    *corev1.PersistentVolumeClaim
	pv       *corev1.PersistentVolume
	settings Settings
	status   Status
}

func newFixture() *fixture {
	f := &fixture{claim: &corev1.PersistentVolumeClaim{}, pv: &corev1.PersistentVolume{}}
	f.claim.ObjectMeta = metav1.ObjectMeta{Namespace: "shop", Name: "orders", UID: "uid", Annotations: map[string]string{}}
	f.claim.Status.Phase = corev1.ClaimBound
	f.pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: copies.Driver}
	f.settings = Settings{Interval: metav1.Duration{Duration: time.Hour}, Since: now.Add(-24 * time.Hour)}
	f.status = Status{Claim: "uid", LastGood: now.Add(-2 * time.Hour)}
	return f
}

func (f *fixture) restore() { f.claim.Annotations = Restore{Backup: "b"}.Annotations() }

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*fixture)
		state  State
		reason string
	}{
		{"at the deadline", func(*fixture) {}, Protected, ""},
		{"after the deadline", func(f *fixture) { f.status.LastGood = f.status.LastGood.Add(-time.Second) }, Overdue, "no backup has finished"},
		{"failed", func(f *fixture) { f.status.Problem = "paused too long" }, Failing, "paused too long"},
		{"old shim", func(f *fixture) { f.status = Status{Claim: "uid", Problem: "restart it", Unprotected: true} }, Unprotected, "restart it"},
		{"copied status", func(f *fixture) { f.status.Claim = "other" }, Overdue, "no backup has finished"},
		{"backup in the future", func(f *fixture) { f.status.LastGood = now.AddDate(1, 0, 0) }, Overdue, "no backup has finished"},
		{"new volume", func(f *fixture) {
			f.status = Status{}
			f.pv.CreationTimestamp.Time = now.Add(-time.Hour)
		}, Waiting, "the first backup"},
		{"new location", func(f *fixture) {
			f.status = Status{}
			f.settings.Since = now.Add(-time.Hour)
		}, Waiting, "the first backup"},
		{"cluster's problem", func(f *fixture) {
			f.status = Status{}
			f.settings.Problem = "the bucket is full"
		}, Overdue, "the bucket is full"},
		{"opted out", func(f *fixture) { f.claim.Annotations[IncludeAnnotation] = "false" }, Excluded, "opted out"},
		{"keys only on the servers", func(f *fixture) { f.settings.KeysProblem = "export them" }, Waiting, "export them"},
		{"misspelled opt-out", func(f *fixture) { f.claim.Annotations[IncludeAnnotation] = "nope" }, Protected, ""},
		{"ephemeral", func(f *fixture) { f.pv.Annotations = map[string]string{volumedata.EphemeralAnnotation: "true"} }, Excluded, "ephemeral"},
		{"unbound", func(f *fixture) { f.pv = nil }, Excluded, "no volume yet"},
		{"lost", func(f *fixture) { f.claim.Status.Phase = corev1.ClaimLost }, Unprotected, "lost its volume"},
		{"other driver", func(f *fixture) { f.pv.Spec.CSI.Driver = "ebs" }, Unprotected, "the CSI driver ebs"},
		{"import", func(f *fixture) { f.claim.Annotations[transfer.IncompleteAnnotation] = "true" }, Unprotected, "an import"},
		{"restore", (*fixture).restore, Restoring, ""},
		{"restore that waits", func(f *fixture) {
			f.restore()
			f.claim.Annotations[WaitForNodesAnnotation] = "3\n"
			f.settings.Problem = "the bucket is full"
		}, Restoring, "when 3 nodes are Ready"},
	} {
		f := newFixture()
		c.change(f)
		f.claim.Annotations[StatusAnnotation] = f.status.Encode()
		got := Judge(f.claim, f.pv, f.settings, now)
		if got.State != c.state || !strings.Contains(got.Reason, c.reason) || (got.Reason == "") != (c.reason == "") {
			t.Errorf("%s: got %s (%s), want %s (%s)", c.name, got.State, got.Reason, c.state, c.reason)
		}
		if strings.Contains(got.Reason, f.claim.Name) {
			t.Errorf("%s: claims cannot be grouped by the reason %q", c.name, got.Reason)
		}
	}
}

func TestJudgeCleansTheStatus(t *testing.T) {
	f := newFixture()
	text := `a\u001b[2J\n` + strings.Repeat("x", 10_000)
	f.claim.Annotations[StatusAnnotation] = `{"claim": "uid", "lastGood": "2029-12-31T23:00:00+24:00", "verified": "0000-01-01T00:00:00+01:00",
		"problem": "` + text + `", "warning": "` + text + `", "restoredBytes": 5, "totalBytes": -1}`
	got := Judge(f.claim, f.pv, f.settings, now)
	if _, err := json.Marshal(got); err != nil {
		t.Error(err)
	}
	for _, text := range []string{got.Reason, got.Problem, got.Warning} {
		if !strings.HasPrefix(text, "a [2J x") || len([]rune(text)) > MaxText {
			t.Errorf("got %d bytes: %.20q", len(text), text)
		}
	}
	if got.RestoredBytes != 0 || got.TotalBytes != 0 {
		t.Errorf("got %d of %d bytes", got.RestoredBytes, got.TotalBytes)
	}
}

func TestARestoreDoesNotHideAnUnavailableVolume(t *testing.T) {
	f := newFixture()
	f.restore()
	for health, want := range map[copies.Health]copies.Health{copies.Healthy: RestoringHealth, copies.Unavailable: copies.Unavailable} {
		if got := HealthOfClaim(f.claim, health); got != want {
			t.Errorf("%s: got %s, want %s", health, got, want)
		}
	}
}
