package volumedata

import "strings"

// RoutePrefix begins an agent's routes for the data in its Report. Each takes a POST to RoutePrefix + KIND/VOLUME/OPERATION.
const RoutePrefix = "/volume-data/"

// The operations.
const (
	// Keep takes the data out of the trash, so that it cannot expire while a record is being created for it.
	Keep = "keep"
	// Convert gives the data of a volume snapshot the name ConvertedName, so that it can become a volume.
	Convert = "convert"
	// Discard treats the data as deleted. It goes to the trash if that is on, and is erased otherwise.
	Discard = "discard"
	// Erase removes data from the trash.
	Erase = "erase"
)

const convertedPrefix = "pvc-"

// ConvertedName returns the name that the data of a volume snapshot gets when it becomes a volume. Under its old name, a
// restore would take it for the snapshot again, although pods have changed it. A converted name stays as it is.
func ConvertedName(snapshot string) string {
	return convertedPrefix + strings.TrimPrefix(snapshot, convertedPrefix)
}
