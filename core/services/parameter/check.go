package parameter

import (
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// The types, the tiers and the data types of versions.
const (
	SecureString = "SecureString"

	standard = "Standard"
	advanced = "Advanced"

	// ImageType is the data type of a value that is the ID of an image.
	ImageType = "aws:ec2:image"
)

// Limits. Value sizes are in bytes.
const (
	maxStandard = 4096
	maxAdvanced = 8192
	maxARN      = 1011
	maxLevels   = 15
)

const validation errs.Reason = "ValidationException"

// Invalid returns the error for bad input.
func Invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, validation, format, args...)
}

var (
	validName = regexp.MustCompile(`^([\w.-]+|(/[\w.-]+)+)$`)
	reference = regexp.MustCompile(`\{\{.*\}\}`)
)

func isReserved(name string) bool {
	name = strings.ToLower(strings.TrimPrefix(name, "/"))
	return strings.HasPrefix(name, "aws") || strings.HasPrefix(name, "ssm")
}

// CheckPath returns an error unless text is the path of a hierarchy, with or without a trailing slash.
func CheckPath(text string) error {
	if path := strings.TrimSuffix(text, "/"); text != "/" &&
		(!strings.HasPrefix(path, "/") || !validName.MatchString(path)) {
		return Invalid("The parameter doesn't meet the parameter name requirements. The parameter name must begin " +
			`with a forward slash "/". It must use only letters, numbers, or the following symbols: . (period), ` +
			"- (hyphen), _ (underscore).")
	}
	return nil
}

func checkName(name, arn string) error {
	switch {
	case strings.Contains(name, "/") && name[0] != '/' && validName.MatchString("/"+name):
		return Invalid("Parameter name must be a fully qualified name.")
	case !validName.MatchString(name):
		return Invalid(`Parameter name: can't be prefixed with "aws" or "ssm" (case-insensitive). If formed as a ` +
			"path, it can consist of sub-paths divided by slash symbol; each sub-path can be formed as a mix of " +
			"letters, numbers and the following 3 symbols .-_")
	case isReserved(name):
		return errs.New(errs.Invalid, "AccessDeniedException", "No access to reserved parameter name: %s.",
			errs.Clip(strings.TrimPrefix(name, "/")))
	case len(arn) > maxARN:
		return Invalid("The ARN of a parameter, which contains its name, can have at most %d characters.", maxARN)
	case strings.Count(name, "/") > maxLevels:
		return errs.New(errs.Invalid, "HierarchyLevelLimitExceededException",
			"A hierarchy can have a maximum of %d levels.", maxLevels)
	}
	return nil
}

// chooseTier returns the tier of a new version. asked is the requested tier, if any, and had is the current tier, or ""
// for a new parameter.
func chooseTier(asked, had string, size int) (string, error) {
	switch {
	case size > maxAdvanced:
		return "", Invalid("Advanced tier parameters support a maximum parameter value of %d characters.", maxAdvanced)
	case asked == standard && had == advanced:
		return "", Invalid("This parameter uses the advanced-parameter tier. You can't downgrade a parameter from " +
			"the advanced-parameter tier to the standard-parameter tier. If necessary, you can delete the advanced " +
			"parameter and recreate it as a standard parameter.")
	case asked == advanced, had == advanced, asked == "Intelligent-Tiering" && size > maxStandard:
		return advanced, nil
	case size > maxStandard:
		return "", Invalid("Standard tier parameters support a maximum parameter value of %d characters. To create a "+
			"larger parameter value, upgrade the parameter to use the advanced-parameter tier.", maxStandard)
	}
	return standard, nil
}

// checkValue returns an error unless a value fits the settings of its version. No error shows the value.
func (v *Version) checkValue(value string) error {
	switch {
	case v.Type == "":
		return Invalid("A parameter type is required when you create a parameter.")
	case value == "":
		return Invalid("1 validation error detected: Value at 'value' failed to satisfy constraint: Member must have " +
			"length greater than or equal to 1")
	case v.KeyID != "" && v.Type != SecureString:
		return Invalid("KeyId is required for SecureString type parameter only.")
	case v.DataType != "text" && v.DataType != ImageType:
		return Invalid("The following data type is not supported: %s (Data type names are all lowercase.)",
			errs.Clip(v.DataType))
	case v.DataType == ImageType && v.Type != "String":
		return Invalid("A parameter with the data type %s must have the type String.", ImageType)
	case v.Type != SecureString && reference.MatchString(value):
		return Invalid(`Parameter value can't nest another parameter. Do not use "{{}}" in the value.`)
	case v.AllowedPattern == "":
		return nil
	}
	return checkPattern(v.AllowedPattern, value)
}

// maxMatchSteps limits the product of the instructions of a pattern and the bytes of a value. The time of a match is
// proportional to that product, and a match cannot be canceled.
const maxMatchSteps = 1 << 22

func checkPattern(pattern, value string) error {
	var program *syntax.Prog
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err == nil {
		program, err = syntax.Compile(parsed.Simplify())
	}
	if err != nil {
		return errs.New(errs.Invalid, "InvalidAllowedPatternException",
			"The allowed pattern is not a valid RE2 regular expression.")
	}
	if len(program.Inst)*max(len(value), 256) > maxMatchSteps {
		return errs.New(errs.Invalid, "InvalidAllowedPatternException",
			"The allowed pattern is too complex for a value of this size. Use smaller repetition counts.")
	}
	if matches, _ := regexp.MatchString(`^(?:`+pattern+`)$`, value); !matches {
		return errs.New(errs.Invalid, "ParameterPatternMismatchException",
			"Parameter value, cannot be validated against allowedPattern: %s", pattern)
	}
	return nil
}
