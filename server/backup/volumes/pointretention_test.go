package volumes

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

func TestPointsOnDemandAreBoundedAndPushOutNoOthers(t *testing.T) {
	points := map[string]catalog.Point{}
	add := func(id string, taken time.Duration, reason string, finished bool) {
		points[id] = catalog.Point{ID: id, Sequence: int64(len(points)), Taken: monday.Add(taken), NamespaceUID: "shop", Reason: reason, Finished: finished}
	}
	add("early last week", -100*time.Hour, "", true)
	add("late last week", -99*time.Hour, "", true)
	add("scheduled", time.Hour, "", true)
	add("complete", 2*time.Hour, "by hand", true)
	for i := range 100 {
		add(fmt.Sprint(i), 3*time.Hour, "by hand", false)
	}
	contents := catalog.NewContents(nil, nil).WithPoints(points, nil)
	r := retention{policy: volumebackup.DefaultPolicy, now: monday.Add(4 * time.Hour)}
	var expired []string
	for _, point := range r.expiredPoints(contents, map[types.UID]types.UID{"shop": "shop"}) {
		expired = append(expired, point.ID)
	}
	if len(expired) != 101-maxOnDemand || expired[0] != "79" || expired[len(expired)-1] != "early last week" || slices.Contains(expired, "complete") {
		t.Errorf("these expire: %q", expired)
	}
}

func TestNamespacesTakeTurnsForSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all slots
		started := make(chan string, 8)
		for _, namespace := range []string{"big", "big", "big", "big", "big", "big", "small", "other"} {
			go func() {
				release, _ := all.take(t.Context(), "n1", namespace)
				started <- namespace
				time.Sleep(time.Duration(len(started)) * time.Second)
				release()
			}()
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		if got := []string{<-started, <-started, <-started, <-started}; !slices.Equal(got, []string{"big", "big", "small", "other"}) {
			t.Errorf("the first to start are %v", got)
		}
	})
}
