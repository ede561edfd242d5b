package address

import (
	"slices"
	"strconv"
	"strings"

	"github.com/nyaruka/phonenumbers"
)

// IsRegion reports whether phone numbers can be read in a region, which is an ISO 3166 code such as US.
func IsRegion(region string) bool { return phonenumbers.GetSupportedRegions()[region] }

// E164 returns a normalized phone number in E.164, which has no extension, or "" if it is not a complete number.
// One without a plus sign is read as it would be dialed in the region, which may be empty.
func E164(normal, region string) string {
	if number := parse(normal, region); number != nil {
		return phonenumbers.Format(number, phonenumbers.E164)
	}
	return ""
}

func parse(normal, region string) *phonenumbers.PhoneNumber {
	if strings.Contains(normal, "@") {
		return nil
	}
	number, err := phonenumbers.Parse(normal, region)
	if err != nil || phonenumbers.IsPossibleNumberWithReason(number) != phonenumbers.IS_POSSIBLE {
		return nil
	}
	// A country is assumed only for its assigned ranges. A stated one may have newer ranges than the library.
	if !strings.HasPrefix(normal, "+") && !phonenumbers.IsValidNumber(number) {
		return nil
	}
	return number
}

// Spellings returns the normalized forms in which an address without extension may be stored: itself, and the
// usual ones with the same [E164]. Searching for them all keeps parsing and the region out of the index.
func Spellings(base, region string) []string {
	number := parse(base, region)
	if number == nil {
		return []string{base}
	}
	want := phonenumbers.Format(number, phonenumbers.E164)
	country := strconv.Itoa(int(number.GetCountryCode()))
	significant := phonenumbers.GetNationalSignificantNumber(number)
	national := phonenumbers.NormalizeDigitsOnly(phonenumbers.Format(number, phonenumbers.NATIONAL))
	trunk := phonenumbers.GetNddPrefixForRegion(phonenumbers.GetRegionCodeForCountryCode(int(number.GetCountryCode())), true)
	forms := []string{base, want, "+" + country + national, "+" + country + trunk + significant}
	if region != "" {
		dialed := Of(phonenumbers.FormatOutOfCountryCallingNumber(number, region))
		forms = append(forms, significant, trunk+significant, national, dialed)
		forms = append(forms, country+significant, "00"+country+significant, "00"+country+national)
	}
	slices.Sort(forms)
	return slices.DeleteFunc(slices.Compact(forms), func(form string) bool { return form != base && E164(form, region) != want })
}
