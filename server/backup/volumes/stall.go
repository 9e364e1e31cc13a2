package volumes

import (
	"fmt"
	"time"
)

// stallTimeout is how long a job may wait for the location or its node without a byte moving. It is shorter than the five minutes
// after which restic sends a request again, which would look like progress. The agent notices a restic that waits for nothing.
const stallTimeout = 4 * time.Minute

// checkProgress fails if the requests of one of the job's sessions have stood still for the timeout.
func (j *job) checkProgress(timeout time.Duration) error {
	for _, s := range j.sessions {
		if s.Stalled() > timeout {
			return fmt.Errorf("no data has moved between node %s and the backup location for %s; check the node's disk and network, "+
				"and the storage at --backup-to", j.node.Name, timeout)
		}
	}
	return nil
}
