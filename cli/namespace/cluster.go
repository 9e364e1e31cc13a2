package namespace

import "github.com/holt-project/holt/internal/client"

// Cluster runs the commands.
type Cluster struct {
	API *client.Client
	// Note prints a line for the user. Progress shows a step; a total of zero means that the size is unknown.
	Note     func(line string)
	Progress func(step string, done, total int64)
}
