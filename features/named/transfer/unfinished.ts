/** What the error or the notice of an import that ended while it wrote tells its user to do. */
export const HOW_TO_FINISH =
  "To finish, repeat the import with --replace --force, which also overwrites any changes made to those agents since";
