// Package s3 puts, gets, lists and deletes objects in an S3 store, with minio-go's client.
//
// A Bucket talks only to the configured endpoint, and follows no redirect. Credentials come from a file or from the
// environment, never from a metadata service. The file is read for each request, so keys can be rotated.
//
// A request is tried eight times. That takes about 3 seconds if the connection fails, and 45 if the store is throttling.
// A store that stays silent gets two attempts of a minute each.
// An upload uses only what all stores support: a Content-MD5 header, and no chunked signatures or trailing checksums.
//
// Any goroutine may use a Bucket. It keeps no connection open between requests.
package s3
