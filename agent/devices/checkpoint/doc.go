// Package checkpoint keeps one value in a JSON file that outlives the agent and a power cut.
//
// A node without devices has no such file. A File belongs to one goroutine at a time.
package checkpoint
