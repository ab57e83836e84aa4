package object

import (
	"errors"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

func itoa[T int | int64](n T) string { return strconv.FormatInt(int64(n), 10) }

// checkMetadata checks the total size of the names and values of user metadata.
func checkMetadata(meta []Meta) error {
	n := 0
	for _, m := range meta {
		n += len(m.Name) + len(m.Value)
	}
	if n > MaxUserMetadata {
		e := errs.New(errs.Invalid, MetadataTooLarge, "Your metadata headers exceed the maximum allowed metadata size.")
		e.Detail = map[string]string{"Size": itoa(n), "MaxSizeAllowed": itoa(MaxUserMetadata)}
		return e
	}
	return nil
}

// checkTags calls tagging.Check and returns the error in the form of the dialect.
func checkTags(d *compat.Dialect, tags []tagging.Tag, limit int) error {
	err := tagging.Check(tags, limit)
	var e *errs.E
	if d.ExcessTagsInvalid && errors.As(err, &e) && e.Reason == tagging.TooMany {
		e.Reason = tagging.InvalidTag
	}
	return err
}
