// Package clusterstatus fetches the report of holt status and prints it, once or repeatedly.
// holt debug adds the same text to its archive.
package clusterstatus
