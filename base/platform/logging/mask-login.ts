/**
 * Replaces the login in a URL with `***`, for messages and logs. The user name goes too, because it is often a token.
 * The text need not be a valid URL: an unescaped `/` or `#` in the password is a common reason why it is not.
 */
export function maskLogin(text: string): string {
  return text.replace(/^(\s*[a-z][a-z\d+.-]*:\/\/)?.*@/is, "$1***@");
}
