// Stands in for `docker restart NAME`: it asks the process that runs the mocks to start one again.
const { ok } = await fetch(`${process.env.MOCKS_URL}/restart/${process.argv[2]}`, {
  method: "POST",
});
process.exitCode = ok ? 0 : 1;
