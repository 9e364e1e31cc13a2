// Package deeptree creates directories that are nested deeper than a path can reach, as a pod can in its volume, and measures
// what it costs to walk them.
package deeptree
