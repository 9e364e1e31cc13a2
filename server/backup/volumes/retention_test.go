package volumes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

const day = volumebackup.Day

// monday is the start of a week.
var monday = time.Date(2030, 1, 7, 0, 0, 0, 0, time.UTC)

// history is a catalog in memory. The ID of each backup is its position, counting from 0.
type history struct {
	backups      map[string]catalog.Backup
	repositories map[string]catalog.Repository
	count        int64
}

func newHistory(damaged ...string) *history {
	h := &history{backups: map[string]catalog.Backup{}, repositories: map[string]catalog.Repository{}}
	for _, name := range damaged {
		h.repositories[name] = catalog.Repository{Damage: "a pack is missing"}
	}
	return h
}

func (h *history) add(taken time.Time, repositories ...string) {
	backup := catalog.Backup{ID: fmt.Sprint(h.count), Sequence: h.count, Taken: taken}
	for _, name := range repositories {
		backup.Volumes = append(backup.Volumes, catalog.Volume{Name: catalog.VolumeOf(name), Repository: name})
	}
	h.backups[backup.ID] = backup
	h.count++
}

func (h *history) contents() *catalog.Contents { return catalog.NewContents(h.backups, h.repositories) }

// parseHistory takes words such as a+b@36h, which is a backup into the repositories a and b, 36 hours after monday. The
// repositories a_8 and a_9 are damaged.
func parseHistory(text string) *history {
	h := newHistory("a_8", "a_9")
	for word := range strings.FieldsSeq(text) {
		repositories, at, _ := strings.Cut(word, "@")
		offset, _ := time.ParseDuration(at) // the tests' durations are valid
		h.add(monday.Add(offset), strings.Split(repositories, "+")...)
	}
	return h
}

func TestRetention(t *testing.T) {
	type policy = volumebackup.Policy
	twoDays := policy{KeepDaily: 2}
	for name, c := range map[string]struct {
		policy                         policy
		backups, deleted, pinned, want string
		now                            time.Duration
		states                         []time.Time
	}{
		"the newest always stays":      {backups: "a@1h a@2h a@3h", now: 999 * day, want: "0 1"},
		"all recent ones stay":         {policy: policy{KeepAll: 2 * time.Hour}, backups: "a@1h a@2h a@3h", now: day, want: "0"},
		"the last of each day stays":   {policy: twoDays, backups: "a@23h a@24h a@47h a@48h a@49h", now: 3 * day, want: "0 1 3"},
		"weeks begin on Monday":        {policy: policy{KeepWeekly: 2}, backups: "a@-2h a@-1h a@0h a@100h", now: 5 * day, want: "0 2"},
		"an outage uses up no days":    {policy: twoDays, backups: "a@1h a@2400h", now: 200 * day},
		"the clock jumps forward":      {policy: policy{KeepAll: day}, backups: "a@1h a@2h", now: 9999 * day},
		"a backup dated in the future": {policy: policy{KeepAll: day}, backups: "a@1h a@2h a@9999h", now: 3 * time.Hour},
		"the clock is set back":        {backups: "a@50h a@1h a@2h", now: 3 * time.Hour, want: "1"},
		"a state refers to one":        {backups: "a@1h a@2h a@4h a@5h", now: day, states: []time.Time{monday.Add(3 * time.Hour)}, want: "0 2"},
		"a claim waits for one":        {backups: "a@1h a@2h a@3h", now: day, pinned: "0", want: "1"},
		"a group stays as a whole":     {backups: "a+b@1h a+b@2h a@3h a@4h", now: day, want: "0 2"},
		"damaged ones use up no days":  {policy: twoDays, backups: "a@1h a@25h a_9@49h a_9@50h", now: 3 * day},
		"old damaged ones expire":      {policy: twoDays, backups: "a_9@1h a_9@49h a@73h", now: 4 * day, want: "0"},
		"only damaged ones are left":   {backups: "a_9@1h a_9@2h", now: 999 * day},
		"a recently deleted volume":    {policy: twoDays, backups: "a@1h a@25h", deleted: "a", now: 2 * day},
		"a long deleted volume":        {policy: twoDays, backups: "a@1h b@1h a@25h b@25h", deleted: "a", now: 9 * day, want: "0"},
	} {
		r := retention{policy: c.policy, now: monday.Add(c.now), states: c.states, pinned: map[string]bool{c.pinned: true},
			inUse: func(volume string) bool { return volume != c.deleted }}
		var expired []string
		for _, backup := range r.expired(parseHistory(c.backups).contents()) {
			expired = append(expired, backup.ID)
		}
		if got := strings.Join(expired, " "); got != c.want {
			t.Errorf("%s: %q expire, want %q", name, got, c.want)
		}
	}
}

func TestTheDefaultPolicyKeepsFewBackupsOfAYear(t *testing.T) {
	h := newHistory()
	r := retention{policy: volumebackup.DefaultPolicy, now: monday, inUse: func(string) bool { return true }}
	for range 4 * 365 {
		r.now = r.now.Add(6 * time.Hour)
		h.add(r.now, "a")
		for _, backup := range r.expired(h.contents()) {
			delete(h.backups, backup.ID)
		}
	}
	kept := h.contents().Of("a")
	reach := r.now.Sub(kept[len(kept)-1].Backup.Taken)
	if len(kept) > 8+14+12 || reach < 10*volumebackup.Week {
		t.Errorf("%d backups reach back %s", len(kept), reach)
	}
}

func TestRetentionNeverTakesWhatIsNeeded(t *testing.T) {
	volumes := []string{"a", "b", "c"}
	rapid.Check(t, func(t *rapid.T) {
		h := newHistory()
		generation := map[string]int{}
		deleted := map[string]bool{}
		r := retention{now: monday, pinned: map[string]bool{}, inUse: func(volume string) bool { return !deleted[volume] }}
		r.policy.KeepAll = time.Duration(rapid.IntRange(0, 48).Draw(t, "hours")) * time.Hour
		r.policy.KeepDaily = rapid.IntRange(0, 3).Draw(t, "days")
		r.policy.KeepWeekly = rapid.IntRange(0, 2).Draw(t, "weeks")
		anyVolume := rapid.SampledFrom(volumes)
		repositoryOf := func(volume string) string { return catalog.RepositoryName(volume, generation[volume]+1) }
		backUp := func(t *rapid.T) {
			r.now = r.now.Add(time.Duration(rapid.IntRange(0, 30).Draw(t, "wait")) * time.Hour)
			var repositories []string
			for _, volume := range rapid.SliceOfNDistinct(anyVolume, 1, 3, rapid.ID).Draw(t, "group") {
				repositories = append(repositories, repositoryOf(volume))
			}
			h.add(r.now, repositories...)
		}
		t.Repeat(map[string]func(*rapid.T){
			"back up":       backUp,
			"back up again": backUp,
			"jump":          func(t *rapid.T) { r.now = r.now.Add(time.Duration(rapid.IntRange(-400, 400).Draw(t, "days")) * day) },
			"save state":    func(*rapid.T) { r.states = append(r.states[max(0, len(r.states)-2):], r.now) },
			"wait": func(t *rapid.T) {
				r.pinned = map[string]bool{fmt.Sprint(rapid.Int64Range(0, h.count).Draw(t, "id")): true}
			},
			"delete": func(t *rapid.T) { deleted[anyVolume.Draw(t, "volume")] = true },
			"damage": func(t *rapid.T) {
				volume := anyVolume.Draw(t, "volume")
				h.repositories[repositoryOf(volume)] = catalog.Repository{Damage: "a pack is missing"}
				generation[volume]++
			},
			"": func(t *rapid.T) {
				before := neededBackups(h.contents(), r, volumes)
				for _, backup := range r.expired(h.contents()) {
					if r.pinned[backup.ID] {
						t.Fatalf("backup %s expires while a claim waits for it", backup.ID)
					}
					delete(h.backups, backup.ID)
				}
				if after := neededBackups(h.contents(), r, volumes); !slices.Equal(before, after) {
					t.Fatalf("a restore would have used %q, and now uses %q", before, after)
				}
			},
		})
	})
}

// neededBackups returns the backups that restore each volume to now, and to the time of each state.
func neededBackups(contents *catalog.Contents, r retention, volumes []string) (ids []string) {
	for _, volume := range volumes {
		for _, at := range append([]time.Time{{}}, r.states...) {
			entry, _ := contents.At(volume, at)
			ids = append(ids, entry.Backup.ID)
		}
	}
	return ids
}
