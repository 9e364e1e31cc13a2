package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"slices"

	"github.com/minio/minio-go/v7"
)

// fullCodes are the error codes with which MinIO and Ceph report that a bucket has reached its quota.
var fullCodes = []string{"XMinioAdminBucketQuotaExceeded", "QuotaExceeded"}

var errNoRanges = errors.New("the store does not support range requests: check --s3-endpoint")

// missingObject is an error that matches fs.ErrNotExist.
type missingObject struct{ error }

func (missingObject) Is(target error) bool { return target == fs.ErrNotExist }

// explain adds the operation and the next step to an error of minio-go, which may be nil.
func (b *Bucket) explain(method, key string, err error) error {
	if err == nil {
		return nil
	}
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		err = explainResponse(response, b.region)
	} else if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // the transport has explained it, and the URL has only placeholderHost
	}
	return fmt.Errorf("%s %s: %w", method, b.Address(key), err)
}

// explainResponse explains the failure of a request that was signed for region.
func explainResponse(r minio.ErrorResponse, region string) error {
	status := r.StatusCode
	if status == 0 { // minio-go has rejected a name, or the headers of a successful response
		return fmt.Errorf("%.300q: check the name and --s3-endpoint", r.Error())
	}
	if r.Region != "" && r.Region != region && status <= http.StatusBadRequest {
		return fmt.Errorf("the bucket is in the region %.40q: set --s3-region to that region, and --s3-endpoint to its endpoint", r.Region)
	}

	message := http.StatusText(status)
	if hasErrorDocument(r) {
		message = cmp.Or(r.Message, r.Code, message)
	}
	advise := func(advice string) error {
		return fmt.Errorf("the store returned %d %.300q: %s", status, message, advice)
	}
	switch {
	case r.Code == "ExpiredToken", r.Code == "InvalidToken":
		return advise("renew AWS_SESSION_TOKEN and its keys")
	case status == http.StatusInsufficientStorage, slices.Contains(fullCodes, r.Code):
		return advise("the bucket is full, so raise its quota or free up space")
	case isMissingObject(r):
		return missingObject{advise("check the bucket and the object name")}
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return advise("check the credentials, their permissions and this machine's clock")
	case status == http.StatusNotFound:
		return advise("check the bucket and the object name")
	case status >= http.StatusInternalServerError, status == http.StatusOK, status == http.StatusTooManyRequests,
		status == http.StatusRequestTimeout, r.Code == "RequestTimeout", r.Code == "OperationAborted":
		return advise("try again later")
	}
	return advise("check the name, --s3-endpoint and --s3-region")
}

// hasErrorDocument reports whether the store has sent the code and message. Otherwise minio-go has guessed them from the status.
func hasErrorDocument(r minio.ErrorResponse) bool { return r.XMLName.Local == "Error" }

// isMissingObject does not trust a bare 404, which may come from a proxy that has lost its store.
func isMissingObject(r minio.ErrorResponse) bool {
	return r.Code == minio.NoSuchKey && hasErrorDocument(r)
}
