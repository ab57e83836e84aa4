package s3api

import "github.com/aureole-cloud/aureole/core/s3/object"

// logLifecycle adds a record for an action of a lifecycle rule to the log of its bucket. There was no request, so the
// requester is AmazonS3, and all request fields except the ID are empty.
func (s *Server) logLifecycle(a object.LifecycleAction) {
	to := s.objects.Configs.LoggingOf(s.ctx, a.Bucket)
	if to == nil {
		return
	}
	b := beginLine(to, a.At)
	b.word("") // client address
	b.word("AmazonS3")
	b.word(s.ids.next())
	b.word(lifecycleOperation(&a))
	b.word(string(appendPathEscaped(nil, a.Key)))
	b.quote("")
	for range 3 { // status, error, bytes sent
		b.word("")
	}
	b.number(a.Size)
	b.word("") // times
	b.word("")
	b.quote("") // referrer and user agent
	b.quote("")
	b.word(a.VersionID)
	b.word(s.ids.hostID)
	for range 7 { // signature version, cipher suite, authentication type, host, TLS version, access point, ACL required
		b.word("")
	}
	s.accessLog.Add(to, a.At, append(b, '\n'))
}

// lifecycleOperation returns the operation that logs have for an action of a lifecycle rule. See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/lifecycle-and-other-bucket-config.html
func lifecycleOperation(a *object.LifecycleAction) string {
	switch a.What {
	case object.LifecycleMarked:
		return "S3.CREATE.DELETEMARKER"
	case object.LifecycleAborted:
		return "S3.DELETE.UPLOAD"
	case object.LifecycleExpired:
		return "S3.EXPIRE.OBJECT"
	}
	switch a.Class {
	case "STANDARD_IA":
		return "S3.TRANSITION_SIA.OBJECT"
	case "ONEZONE_IA":
		return "S3.TRANSITION_ZIA.OBJECT"
	case "INTELLIGENT_TIERING":
		return "S3.TRANSITION_INT.OBJECT"
	case "GLACIER_IR":
		return "S3.TRANSITION_GIR.OBJECT"
	case "DEEP_ARCHIVE":
		return "S3.TRANSITION_GDA.OBJECT"
	}
	return "S3.TRANSITION.OBJECT"
}
