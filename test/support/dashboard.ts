// The dashboard in a browser that the tests of one file share. SHOTS=directory keeps screenshots.
import { join } from "node:path";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { afterAll, expect, onTestFinished } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";

export const DESK = { viewport: { width: 1_440, height: 900 } };
export const PHONE = { viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true };

/** What the tests do with a page. */
export class Dashboard {
  readonly page: Page;

  constructor(page: Page) {
    this.page = page;
  }

  async goto(url: string): Promise<this> {
    await this.page.goto(url);
    await this.page.waitForSelector('#link[data-state="live"]');
    return this;
  }

  reads(selector: string, text: string | RegExp): Promise<void> {
    return this.page.locator(selector, { hasText: text }).first().waitFor();
  }

  /** Opens the panel of an address through the search box. */
  async find(address: string): Promise<void> {
    await this.page.fill("#search-input", address);
    await this.page.keyboard.press("Enter");
    await this.page.waitForSelector("#agent dl");
  }

  /** Confirms the dialog, waits for this outcome, and closes it. */
  async confirm(outcome: string | RegExp): Promise<void> {
    await this.page.click("#dialog-confirm");
    await this.reads("#dialog .outcome", outcome);
    await this.page.click("#dialog-cancel");
  }

  async shoot(name: string): Promise<void> {
    const { SHOTS } = process.env;
    if (SHOTS) await this.page.screenshot({ path: join(SHOTS, `${name}.png`) });
  }
}

/** Returns a function that opens an empty page. It closes with its test, and must not throw. */
export function shareBrowser(): (options?: BrowserContextOptions) => Promise<Dashboard> {
  let browser: Promise<Browser> | undefined;
  afterAll(async () => (await browser)?.close());
  return async (options = DESK) => {
    browser ??= openBrowser();
    const page = await (await browser).newPage(options);
    const errors: string[] = [];
    page.on("pageerror", ({ message }) => errors.push(message));
    onTestFinished(async () => {
      await page.close();
      expect(errors).toEqual([]);
    });
    return new Dashboard(page);
  };
}
