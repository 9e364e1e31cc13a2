package volumedata

// RoutePrefix begins an agent's routes for the data in its Report. Each takes a POST to RoutePrefix + KIND/VOLUME/OPERATION.
const RoutePrefix = "/volume-data/"

// The operations.
const (
	// Keep takes the data out of the trash, so that it cannot expire while a record is being created for it.
	Keep = "keep"
	// Discard treats the data as deleted. It goes to the trash if that is on, and is erased otherwise.
	Discard = "discard"
	// Erase removes data from the trash.
	Erase = "erase"
)
