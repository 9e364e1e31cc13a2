package status

import (
	"crypto/sha256"
	"encoding/hex"

	"k8s.io/apimachinery/pkg/types"
)

// ContainerID returns the ID of the current attempt, as the API shows it.
func (c *Container) ContainerID(pod types.UID) string {
	const runtime = "holt://"
	if c.HashedID {
		return runtime + HashID(pod, c.ID)
	}
	return runtime + string(pod) + "." + c.ID
}

// HashID turns an attempt's ID in the shim into 64 hex digits, which log collectors expect of a container's ID.
func HashID(pod types.UID, id string) string {
	sum := sha256.Sum256([]byte(string(pod) + "." + id))
	return hex.EncodeToString(sum[:])
}
