// Package quota computes how much an object counts against a ResourceQuota, and which quotas count it. Admission uses
// it to keep the sums exact, and the status controller to show them.
//
// All functions are pure. They change only lists that this package has made.
package quota
