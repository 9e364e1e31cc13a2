package volumedata

import "strings"

// RoutePrefix begins an agent's routes for the data in its Report. Each takes a POST to RoutePrefix + KIND/VOLUME/OPERATION.
const RoutePrefix = "/volume-data/"

// ReportRoute of an agent answers GET with its whole Report, which omits nothing. Agents of v0.4.0 do not have it.
const ReportRoute = RoutePrefix + "report"

// ParamMore tells an agent that another operation follows, so it need not publish its report before it answers.
const ParamMore = "more"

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
