//go:build seededbugs

package simulate_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestSeededBugsOfTheTimeouts has the bugs that break no invariant of TestSimulate, since they only cost elections or time.
func TestSeededBugsOfTheTimeouts(t *testing.T) {
	for name, test := range map[string]string{
		"lease-stays-short":    "TestTimeoutsGrowAfterAFalseAlarmAndShrinkAgain",
		"death-is-false-alarm": "TestTimeoutsIgnoreWhatIsNoFalseAlarm",
	} {
		out, _ := exec.Command(os.Args[0], "-test.run", test, "-simulate.bug", name).CombinedOutput()
		if !strings.Contains(string(out), "--- FAIL: "+test) {
			t.Errorf("%s does not find %s:\n%s", test, name, out)
		}
	}
}
