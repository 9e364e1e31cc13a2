package volumedata

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
)

func directory(volume string) Data {
	return Data{Volume: volume, Kind: transfer.Directory, Label: Label{Namespace: "shop", Claim: "db"}}
}

func annotated(text string) *corev1.Node {
	return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{ReportAnnotation: text}}}
}

func TestAReportSurvivesEncoding(t *testing.T) {
	if text := (Report{}).Encode(); text != "{}" {
		t.Errorf("an empty report is %s", text)
	}
	at := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	image := Data{Volume: "b", Kind: transfer.Image, Image: &Image{ID: 2, Size: 1 << 20}, Deleted: at, Expires: at.Add(time.Hour)}
	want := Report{Data: []Data{directory("a"), image}, Missing: []string{"c"}, Problem: "I/O error", Restored: at}
	if got, reported := ReportOf(annotated(want.Encode())); !reported || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAnUnreadableReportIsNotAnEmptyOne(t *testing.T) {
	for _, text := range []string{"", "{", `{"data":1}`} {
		if _, reported := ReportOf(annotated(text)); reported {
			t.Errorf("%q counts as a report", text)
		}
	}
}

func TestInvalidEntriesAreDropped(t *testing.T) {
	badClaim := directory("b")
	badClaim.Claim = "two words"
	sent := Report{Missing: []string{"../x", "m"}, Omitted: -1, Data: []Data{
		directory("../a"), badClaim, {Volume: "c", Kind: transfer.Image}, {Volume: "d", Kind: "tape"}, directory("good"),
	}}
	got, _ := ReportOf(annotated(sent.Encode()))
	if want := (Report{Data: []Data{directory("good")}, Missing: []string{"m"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestALargeReportCountsWhatItOmits(t *testing.T) {
	const entries = 2500
	for padding := 0; padding < 100; padding += 10 { // moves the limit across an entry
		report := Report{Problem: strings.Repeat("x", padding)}
		for i := range entries {
			report.Data = append(report.Data, directory(fmt.Sprint("volume-", i)))
		}
		text := report.Encode()
		got, _ := ReportOf(annotated(text))
		if len(text) > MaxReportBytes || got.Omitted == 0 || len(got.Data)+got.Omitted != entries {
			t.Errorf("%d bytes have %d entries, and omit %d", len(text), len(got.Data), got.Omitted)
		}
	}
}

func FuzzReportOf(f *testing.F) {
	f.Add("{}")
	f.Add(Report{Data: []Data{directory("a")}, Missing: []string{"a b"}, Problem: "two\nlines"}.Encode())
	f.Add(`{"data":[{"volume":"a","kind":"image","image":{"replica":true},"deleted":"2030-01-01T00:00:00Z"}]}`)
	safeCommand := regexp.MustCompile(`^holt volume adopt [-a-zA-Z0-9. ]+$`)
	f.Fuzz(func(t *testing.T, text string) {
		n := annotated(text)
		n.Name = "a"
		disks := NewDisks(slices.Values([]*corev1.Node{n}))
		report, _ := disks.Report("a")
		isInvalid := func(name string) bool { return !ValidName(name) }
		if slices.ContainsFunc(report.Missing, isInvalid) || strings.ContainsAny(report.Problem, "\n\x1b") {
			t.Errorf("the report is not safe to print: %+v", report)
		}
		for _, name := range disks.Names() {
			for _, found := range disks.Unused(Volume{Name: name}) {
				if command := disks.Judge(Volume{Name: name}, found).Command; !safeCommand.MatchString(command) {
					t.Errorf("the command is %q", command)
				}
			}
		}
	})
}

func TestALabelFollowsItsVolume(t *testing.T) {
	pv := localOn("a").PV
	pv.Annotations[EphemeralAnnotation] = "true"
	pv.Spec.StorageClassName = "local"
	want := Label{Namespace: "shop", Claim: "db", Class: "local", Retain: true, Ephemeral: true}
	record := &copies.VolumeCopies{}
	record.Annotations = map[string]string{LabelAnnotation: LabelOf(pv).Encode()}
	if got := LabelOfRecord(record); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	pv.Spec.ClaimRef.Name = "two words"
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	if got := LabelOf(pv); got != (Label{Class: "local", Ephemeral: true}) {
		t.Errorf("got %+v for an invalid claimRef and the policy Delete", got)
	}
}

func TestAnInvalidTrashSettingKeepsData(t *testing.T) {
	setting := TrashSetting(time.Hour)
	if keep, err := KeepOf(setting); keep != time.Hour || err != nil {
		t.Errorf("got %v and %v", keep, err)
	}
	for _, text := range []string{"", "a day", "0s", "-1h"} {
		setting.Data[keepKey] = text
		if keep, err := KeepOf(setting); keep != DefaultKeep || err == nil {
			t.Errorf("%q: got %v and %v", text, keep, err)
		}
	}
}
