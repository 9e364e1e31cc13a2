// Package checkpoint keeps one value in a JSON file that survives restarts and power cuts.
//
// A node without devices has no such file. A File is not safe for concurrent use.
package checkpoint
