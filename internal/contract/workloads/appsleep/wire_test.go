package appsleep

import (
	"testing"
	"time"
)

func TestOnlyTheLastClientDecidesAboutRefusals(t *testing.T) {
	for _, lastWasRefused := range []bool{false, true} {
		earlier := Activity{Open: 1, Idle: time.Hour, Refused: !lastWasRefused, Mark: MarkAwake}
		last := Activity{Open: 2, Idle: time.Second, Refused: lastWasRefused}
		want := Activity{Open: 3, Idle: time.Second, Refused: lastWasRefused}
		if earlier.Merge(last) != want || last.Merge(earlier) != want {
			t.Errorf("got %+v and %+v, want %+v", earlier.Merge(last), last.Merge(earlier), want)
		}
	}
}
