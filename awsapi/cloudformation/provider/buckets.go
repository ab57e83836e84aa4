package provider

import (
	"html"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// bucketTypes declares the S3 resource types, in the call notation of doc.go.
func bucketTypes() resources {
	bucket := &resource{
		service: "s3", name: "BucketName", length: 63, id: "{BucketName}",
		handled: "Tags BucketNamePrefix ObjectLockEnabled", defaults: "BucketNamespace=global",
		updating: func(j *job) {
			checkObjectLock(j)
			checkpointPublicAccessBlock(j)
		},
		apply: func(j *job) {
			tagBucket(j)
			restorePublicAccessBlock(j)
		},
		irreversible: "InvalidBucketState", // Object Lock keeps versioning enabled
		refused: `MetadataConfiguration MetadataTableConfiguration MetricsConfigurations.AccessPointArn
			NotificationConfiguration.LambdaConfigurations NotificationConfiguration.EventBridgeConfiguration=false`,
		derive: deriveBucket, describe: describeBucket,
		create: calls{`CreateBucket Bucket={BucketName} Headers.x-amz-bucket-object-lock-enabled={ObjectLockEnabled}
			Headers.x-amz-bucket-namespace={BucketNamespace}`},
		update: calls{"PutBucketAcl Bucket={id} Headers.x-amz-acl=private unless={AccessControl} " +
			"ignore=AccessControlListNotSupported"},
		details: calls{"GetBucketTagging Bucket={id} as=Tags ignore=NoSuchTagSet > Document.Tagging.TagSet.Tag"},
		remove:  calls{"DeleteBucket Bucket={id}"},
	}
	// setting declares the calls for a property that maps to one S3 configuration document. reset applies when the
	// property is removed: it is a Delete action, or the fields of a default document to put.
	setting := func(property, noun, root, reset string, options ...string) {
		put := "Put" + noun + " Bucket={id} "
		if !strings.HasPrefix(reset, "Delete") {
			reset = put + strings.ReplaceAll(reset, "%", "Body."+root)
		}
		bucket.update = append(bucket.update, reset+" Bucket={id} unless={"+property+"}",
			put+"Body."+root+"={"+property+"} if={"+property+"} "+strings.Join(options, " "))
		bucket.details = append(bucket.details,
			"Get"+noun+" Bucket={id} ignore=NotFound as="+property+" > Document."+root)
	}
	// Versioning cannot be suspended while there is replication.
	bucket.update = append(bucket.update, "DeleteBucketReplication Bucket={id} unless={ReplicationConfiguration}")
	setting("PublicAccessBlockConfiguration", "PublicAccessBlock", "PublicAccessBlockConfiguration",
		"%.BlockPublicAcls=true %.BlockPublicPolicy=true %.IgnorePublicAcls=true %.RestrictPublicBuckets=true")
	setting("OwnershipControls", "BucketOwnershipControls", "OwnershipControls",
		"%.Rule.ObjectOwnership=BucketOwnerEnforced")
	setting("BucketEncryption", "BucketEncryption", "ServerSideEncryptionConfiguration", "DeleteBucketEncryption")
	setting("VersioningConfiguration", "BucketVersioning", "VersioningConfiguration", "%.Status=Suspended")
	// Object Lock cannot be turned off, so a rollback must not turn it on.
	bucket.update = append(bucket.update,
		"GetObjectLockConfiguration Bucket={id} ignore=NotFound unless={ObjectLockConfiguration}")
	setting("ObjectLockConfiguration", "ObjectLockConfiguration", "ObjectLockConfiguration",
		"%.ObjectLockEnabled=Enabled if={result}")
	setting("AccelerateConfiguration", "BucketAccelerateConfiguration", "AccelerateConfiguration", "%.Status=Suspended")
	setting("AbacStatus", "BucketAbac", "AbacStatus.Status", "%=Disabled")
	setting("DefaultStorageClass", "BucketDefaultStorageClass", "DefaultStorageClassConfiguration.DefaultStorageClass",
		"%=STANDARD")
	setting("CorsConfiguration", "BucketCors", "CORSConfiguration", "DeleteBucketCors")
	setting("LifecycleConfiguration", "BucketLifecycleConfiguration", "LifecycleConfiguration", "DeleteBucketLifecycle",
		"Headers.x-amz-transition-default-minimum-object-size={MinimumSize}")
	setting("WebsiteConfiguration", "BucketWebsite", "WebsiteConfiguration", "DeleteBucketWebsite")
	setting("LoggingConfiguration", "BucketLogging", "BucketLoggingStatus.LoggingEnabled", "Body.BucketLoggingStatus=")
	setting("NotificationConfiguration", "BucketNotificationConfiguration", "NotificationConfiguration", "%=",
		"retry=InvalidArgument")
	setting("ReplicationConfiguration", "BucketReplication", "ReplicationConfiguration", "DeleteBucketReplication")
	bucket.update = append(bucket.update, "PutBucketAcl Bucket={id} Headers.x-amz-acl={AccessControl} if={AccessControl}")
	for _, noun := range words("Analytics IntelligentTiering Inventory Metrics") {
		bucket.update = append(bucket.update, withNoun(noun+"Configuration",
			"DeleteBucket% Bucket={id} Query.id={item.Id} removed=%s key=Id",
			"PutBucket% Bucket={id} Query.id={item.Id} Body.%={item} added=%s")...)
	}
	return resources{"AWS::S3::Bucket": bucket, "AWS::S3::BucketPolicy": {
		service: "s3", id: "{Bucket}", view: "PolicyDocument={Body}",
		create: calls{"PutBucketPolicy Bucket Body={PolicyDocument} retry=NoSuchBucket"},
		update: calls{"PutBucketPolicy Bucket={id} Body={PolicyDocument}"},
		read:   calls{"GetBucketPolicy Bucket={id}"},
		remove: calls{"DeleteBucketPolicy Bucket={id}"},
	}}
}

// describeBucket returns the bucket's attributes without a permission check: anybody can learn whether a bucket exists,
// and a bucket's policy may deny all reads to the stack. The domain names point to this server if virtual-hosted
// domains are configured.
func describeBucket(j *job) any {
	env, name := j.provider.env, text(j.value("{id}"))
	owner, err := env.Buckets.Owner(j.ctx, name)
	// An invalid name is treated like a bucket that does not exist.
	if errs.KindOf(err) != errs.Invalid {
		j.err = err
	}
	if owner.AccountID != j.Who.AccountID {
		return nil
	}
	host := func(domains []string, amazon string) string {
		return name + "." + append(slices.Clip(domains), amazon+".amazonaws.com")[0]
	}
	return object{
		"Arn": "arn:aws:s3:::" + name, "BucketName": name, "DomainName": host(env.Domains, "s3"),
		"RegionalDomainName":  host(env.Domains, "s3."+env.Region),
		"DualStackDomainName": host(env.Domains, "s3.dualstack."+env.Region),
		"WebsiteURL":          "http://" + host(env.WebsiteDomains, "s3-website-"+env.Region),
	}
}

func checkObjectLock(j *job) {
	if isTrue(j.old["ObjectLockEnabled"]) && !isTrue(j.given["ObjectLockEnabled"]) {
		j.fail("Object Lock cannot be disabled once it is enabled. Keep ObjectLockEnabled set to true.")
	}
}

const publicAccessBlock = "PublicAccessBlockConfiguration"

// checkpointPublicAccessBlock saves the bucket's Block Public Access settings for rollback before a template first
// overrides them. They came from the server's defaults or a direct API call. If the stack may not read them, a rollback
// blocks all public access.
func checkpointPublicAccessBlock(j *job) {
	if j.old[publicAccessBlock] != nil || j.given[publicAccessBlock] == nil {
		return
	}
	j.try("AccessDenied", func() {
		actual := j.do("GetPublicAccessBlock Bucket={id} ignore=NotFound > Document." + publicAccessBlock)
		// The checkpoint is "absent", or "present" followed by the enabled flags.
		state := []string{"absent"}
		if actual != nil {
			state = []string{"present"}
		}
		for flag, value := range copyOf(actual) {
			if isTrue(value) {
				state = append(state, flag)
			}
		}
		j.checkpoint(state, memoStable)
	})
}

func restorePublicAccessBlock(j *job) {
	stable := j.stableState()
	if len(stable) == 0 || j.given[publicAccessBlock] != nil {
		return
	}
	if stable[0] == "absent" {
		j.do("DeletePublicAccessBlock Bucket={id}")
		return
	}
	saved := object{"BlockPublicAcls": "false"} // the document must not be empty
	for _, flag := range stable[1:] {
		saved[flag] = "true"
	}
	j.with(saved, "PutPublicAccessBlock Bucket={id} Body."+publicAccessBlock+"={item}")
}

// tagBucket updates the bucket's tags. Like AWS, it falls back to PutBucketTagging if TagResource or UntagResource is
// denied.
func tagBucket(j *job) {
	if j.try("AccessDenied", func() {
		j.do("UntagResource Bucket={id} Query.tagKeys={item.Key} removed=Tags key=Key",
			"TagResource Bucket={id} Body.TagResourceRequest.Tags.Tag={items} added=Tags")
	}) {
		j.do("PutBucketTagging Bucket={id} Body.Tagging.TagSet.Tag={Tags|[]}")
	}
}

var innerCapital = regexp.MustCompile(`\B[A-Z]`)

// deriveBucket converts the properties to the form of S3's XML documents.
func deriveBucket(j *job, p object) {
	// Without a name in the template, p holds a generated one, which S3 needs in lowercase.
	if isEmpty(j.Properties["BucketName"]) {
		p["BucketName"] = strings.ToLower(text(p["BucketName"]))
		if p["BucketNamespace"] == "account-regional" || p["BucketNamePrefix"] != nil {
			prefix := firstNonEmpty(p["BucketNamePrefix"], strings.ToLower(generatedName(j.Request, 30)))
			p["BucketName"] = text(prefix) + text(j.value("-{account}-{region}-an"))
		}
	}
	// An existing bucket enables Object Lock through its configuration.
	if j.Previous != nil && isTrue(p["ObjectLockEnabled"]) {
		set(p, "ObjectLockConfiguration.ObjectLockEnabled",
			firstNonEmpty(get(p, "ObjectLockConfiguration.ObjectLockEnabled"), "Enabled"))
	}
	// Templates from before 2023 give an ACL without enabling ACLs.
	acl := strings.ToLower(innerCapital.ReplaceAllString(text(p["AccessControl"]), "-$0"))
	p["AccessControl"] = nil
	if acl != "" && !among(acl, "private bucket-owner-full-control bucket-owner-read") {
		p["AccessControl"] = acl
		p["OwnershipControls"] = firstNonEmpty(p["OwnershipControls"],
			object{"Rules": object{"ObjectOwnership": "ObjectWriter"}})
	}
	p["MinimumSize"] = get(p, "LifecycleConfiguration.TransitionDefaultMinimumObjectSize")
	for _, step := range bucketForms {
		edit(p, step[0], renaming(step[1]))
	}
	for _, target := range words("Queue Topic") { // capitalize rule names as S3 responses do
		edit(p, "NotificationConfiguration."+target+"Configuration.Filter.S3Key.FilterRule", func(rule object) any {
			rule["Name"] = firstNonEmpty(object{"prefix": "Prefix", "suffix": "Suffix"}[text(rule["Name"])],
				rule["Name"])
			return rule
		})
	}
	edit(p, "LoggingConfiguration", func(o object) any {
		o["TargetBucket"], o["TargetPrefix"] = firstNonEmpty(o["TargetBucket"], j.ID), text(o["TargetPrefix"])
		return o
	})
	edit(p, "LifecycleConfiguration.Rule", func(rule object) any {
		rule["Filter"] = firstNonEmpty(takeFilter(rule), object{"Prefix": ""})
		return rule
	})
	for _, name := range words("AnalyticsConfigurations IntelligentTieringConfigurations MetricsConfigurations") {
		edit(p, name, func(o object) any {
			set(o, "Filter", takeFilter(o))
			return o
		})
	}
}

// bucketForms lists bucket property paths and the field renames to apply there, in order.
var bucketForms = [][2]string{
	{"AccelerateConfiguration", "AccelerationStatus=Status"},
	{"AnalyticsConfigurations.StorageClassAnalysis.DataExport.Destination", "BucketArn=Bucket"},
	{"AnalyticsConfigurations.StorageClassAnalysis.DataExport", "Destination=Destination.S3BucketDestination"},
	{"BucketEncryption", "ServerSideEncryptionConfiguration=Rule"},
	{"BucketEncryption.Rule", "ServerSideEncryptionByDefault=ApplyServerSideEncryptionByDefault"},
	{"CorsConfiguration", "CorsRules=CORSRule"},
	{"CorsConfiguration.CORSRule", `AllowedHeaders=AllowedHeader AllowedMethods=AllowedMethod
		AllowedOrigins=AllowedOrigin ExposedHeaders=ExposeHeader Id=ID MaxAge=MaxAgeSeconds`},
	{"IntelligentTieringConfigurations", "Tierings=Tiering"},
	{"InventoryConfigurations.Destination", "BucketAccountId=AccountId BucketArn=Bucket"},
	{"InventoryConfigurations", `Destination=Destination.S3BucketDestination Enabled=IsEnabled Prefix=Filter.Prefix
		OptionalFields=OptionalFields.Field ScheduleFrequency=Schedule.Frequency`},
	{"LifecycleConfiguration", "Rules=Rule TransitionDefaultMinimumObjectSize="},
	{"LifecycleConfiguration.Rule", `Id=ID ExpirationDate=Expiration.Date ExpirationInDays=Expiration.Days
		ExpiredObjectDeleteMarker=Expiration.ExpiredObjectDeleteMarker Transitions=Transition
		NoncurrentVersionExpirationInDays=NoncurrentVersionExpiration.NoncurrentDays
		NoncurrentVersionTransitions=NoncurrentVersionTransition`},
	{"LifecycleConfiguration.Rule.Transition", "TransitionDate=Date TransitionInDays=Days"},
	{"LifecycleConfiguration.Rule.NoncurrentVersionTransition", "TransitionInDays=NoncurrentDays"},
	{"LoggingConfiguration", "DestinationBucketName=TargetBucket LogFilePrefix=TargetPrefix"},
	{"NotificationConfiguration", `QueueConfigurations=QueueConfiguration TopicConfigurations=TopicConfiguration
		LambdaConfigurations= EventBridgeConfiguration=`},
	{"NotificationConfiguration.QueueConfiguration.Filter.S3Key", "Rules=FilterRule"},
	{"NotificationConfiguration.TopicConfiguration.Filter.S3Key", "Rules=FilterRule"},
	{"OwnershipControls", "Rules=Rule"},
	{"ReplicationConfiguration", "Rules=Rule"},
	{"ReplicationConfiguration.Rule", "Id=ID"},
	{"ReplicationConfiguration.Rule.Filter", "TagFilter=Tag"},
	{"ReplicationConfiguration.Rule.Filter.And", "TagFilters=Tag"},
	{"WebsiteConfiguration.RoutingRules", "RedirectRule=Redirect RoutingRuleCondition=Condition"},
	{"WebsiteConfiguration", `ErrorDocument=ErrorDocument.Key IndexDocument=IndexDocument.Suffix
		RoutingRules=RoutingRules.RoutingRule`},
}

// takeFilter removes the conditions of a rule, and returns them as an S3 Filter element, or nil.
func takeFilter(rule object) any {
	conditions := compact(copyOf(rename(rule, `Prefix=Filter.Prefix TagFilters=Filter.Tag
		ObjectSizeGreaterThan=Filter.ObjectSizeGreaterThan ObjectSizeLessThan=Filter.ObjectSizeLessThan`)["Filter"]))
	delete(rule, "Filter")
	switch {
	case len(conditions) == 0:
		return nil
	case len(conditions) > 1 || len(list(conditions["Tag"])) > 1:
		return object{"And": conditions}
	}
	return conditions
}

// appendElements appends the fields of an object as XML. A list repeats its element.
func appendElements(b []byte, members object) []byte {
	for _, name := range template.Names(members) {
		for _, item := range list(members[name]) {
			b = append(b, "<"+html.EscapeString(name)+">"...)
			if inner, ok := item.(object); ok {
				b = appendElements(b, inner)
			} else {
				b = append(b, html.EscapeString(text(item))...)
			}
			b = append(b, "</"+html.EscapeString(name)+">"...)
		}
	}
	return b
}
