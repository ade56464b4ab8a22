package push

// KeepExpiryHeader is the HTTP header for Write.KeepsExpiry, which is not part of a request's encoding.
const KeepExpiryHeader = "Keep-Expiry"

// EncodeKeepExpiry returns the value of KeepExpiryHeader, which has the digit 0 or 1 for each write.
func (r Request) EncodeKeepExpiry() string {
	digits := make([]byte, len(r.Writes))
	for i := range r.Writes {
		if digits[i] = '0'; r.Writes[i].KeepsExpiry {
			digits[i] = '1'
		}
	}
	return string(digits)
}

// DecodeKeepExpiry is the inverse of EncodeKeepExpiry. It accepts an empty header. Errors: ErrMalformed.
func (r Request) DecodeKeepExpiry(digits string) error {
	if digits != "" && len(digits) != len(r.Writes) {
		return ErrMalformed
	}
	for i, digit := range []byte(digits) {
		if digit != '0' && digit != '1' {
			return ErrMalformed
		}
		r.Writes[i].KeepsExpiry = digit == '1'
	}
	return nil
}
