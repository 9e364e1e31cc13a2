// Package s3 puts, gets, lists and deletes objects in an S3 store. minio-go signs the requests; its whole client would
// add about 2.8 MB to every holt process.
//
// A Bucket talks only to the configured endpoint, and follows no redirect. Credentials come from a file or from the
// environment, never from a metadata service. The file is read for each request, so keys can be rotated.
// A request is tried four times if the connection fails or the store is busy.
//
// Any goroutine may use a Bucket. It keeps no connection open between requests.
package s3
