// Package configkeeper creates and deletes the copies of package keptconfig.
//
// The API makes the copy itself if it removes an object that is already held. This controller covers the other deletions. The
// garbage collector's do not pass the API, and Argo CD prunes an object just before it updates the Deployment that names it. So
// the controller remembers for a short time what a guarded Deployment has lost, and a new leader starts without that memory.
//
// A copy is deleted when its original is created again, or when no Deployment that has held it runs a version that needs it.
package configkeeper
